package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/log"
)

func (n *Node) openScrub() error {
	n.scrub = scrub.New(scrub.Options{
		Groups:  n.groups,
		Store:   n.store,
		Dir:     n.dir,
		Disk:    n.space,
		Damage:  n.o.damage,
		Logger:  n.log,
		Restart: n.restart,
	})
	return nil
}

var errNoLog = errors.New("it is missing, or has no segments")

// requireLogAndStore returns damage.ErrUnusable if a stopped node has lost one of the two. An empty one in its place
// would be in the way when the real one returns.
func requireLogAndStore(dir *datadir.Dir) error {
	hasLog, unlisted := log.Exists(dir.FS(), dir.Path(datadir.LogDir))
	hasStore, err := store.Exists(dir.FS(), dir.Path(datadir.StoreDir))
	switch err = cmp.Or(unlisted, err); {
	case err != nil || hasLog == hasStore:
		return err
	case hasLog:
		return fmt.Errorf("%s is missing, or has no manifest: %w", dir.Path(datadir.StoreDir), damage.ErrUnusable)
	}
	seed, err := standby.WholeSeed(dir)
	if err != nil || (seed != nil && !seed.Taken) {
		return err
	}
	applied, _ := store.Checkpointed(dir.FS(), dir.Path(datadir.StoreDir), dir.Groups()) // opening the store reports the error
	// Only an initial snapshot gives a group a state before it has a log.
	if seed != nil {
		for _, f := range seed.Seed.Files {
			if applied[f.Position.Group] <= f.Position.Index {
				delete(applied, f.Position.Group)
			}
		}
	}
	for _, index := range applied {
		if index > 0 {
			return fmt.Errorf("%s: %w: %w", dir.Path(datadir.LogDir), errNoLog, damage.ErrUnusable)
		}
	}
	return nil
}

// salvageData removes the damage from the data of a stopped node, which becomes the only copy of one group, or
// with group 0 of all.
func salvageData(ctx context.Context, o Options, dir *datadir.Dir, group uint64, discard bool) error {
	if rejoin.Unfinished(dir) {
		return nil
	}
	skip, err := o.skipper(dir)
	if err != nil {
		return err
	}
	if err := scrub.Withdraw(dir); err != nil {
		return err
	}
	report, err := salvage.Run(ctx, salvage.Options{
		Dir: dir, Fatal: o.Fatal, Level: o.program().Level, Skip: skip, Group: group, Discard: discard,
		LogLost: errors.Is(requireLogAndStore(dir), errNoLog),
	})
	if o.Salvaged != nil && report.Files != nil {
		o.Salvaged(report)
	}
	if err != nil {
		return damage.Explain(err)
	}
	if err := dir.Companions().AcceptStore(dir.FS(), dir.Path(datadir.LogDir)); err != nil {
		return err
	}
	return scrub.Keep(dir)
}
