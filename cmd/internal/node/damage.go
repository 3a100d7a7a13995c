package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/damage"
)

// Start starts a node, which becomes ready later. If its data is damaged beyond repair, and other nodes have
// all of it, it starts without that data. Its errors name the cause and the remedy.
func Start(ctx context.Context, o Options) (*Node, error) {
	n, err := startOnce(ctx, o)
	if errors.Is(err, damage.ErrUnusable) {
		if refusal := giveUpData(o, err); refusal != nil {
			err = fmt.Errorf("%w: %w", err, refusal)
		} else {
			n, err = startOnce(ctx, o)
		}
	}
	if errors.Is(err, damage.ErrNoCopy) {
		err = fmt.Errorf("%w. If other nodes have all its data, start this one with an empty data directory. Otherwise restore a backup, "+
			"or keep everything that is intact: understudy recover --data %s --force-new-cluster", err, safetext.ShellWord(o.Config.Data))
	}
	return n, err
}

func giveUpData(o Options, cause error) error {
	dir, err := datadir.Open(o.FS, o.Config.Data, o.program())
	if err != nil {
		return err
	}
	return errors.Join(scrub.GiveUp(dir, o.Logger, cause), dir.Close())
}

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
	report, err := salvage.Run(ctx, salvage.Options{
		Dir: dir, Fatal: o.Fatal, Level: o.program().Level, Skip: skip, Group: group, Discard: discard,
	})
	if o.Salvaged != nil && report.Files != nil {
		o.Salvaged(report)
	}
	if err != nil {
		return err
	}
	return scrub.Keep(dir)
}
