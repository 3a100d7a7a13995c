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

// requireUsableData ends a start before it changes data that only the operator can complete. A founder that has lost its
// log and its store would otherwise found an empty cluster, which a recovery would take for the real one.
func (n *Node) requireUsableData() error {
	if err := salvage.RequireFinished(n.dir); err != nil {
		return err
	}
	id := n.dir.Identity()
	hasPeers := id.Joined || len(n.plan.Members) > 1 || scrub.IsReplicated(n.dir) == nil
	if id.ClusterID == "" || (n.seed != nil && !n.seed.Taken) {
		return nil
	}
	hasLog, unlisted := log.Exists(n.dir.FS(), n.dir.Path(datadir.LogDir))
	hasStore, err := store.Exists(n.dir.FS(), n.dir.Path(datadir.StoreDir))
	if err := cmp.Or(unlisted, err); err != nil || hasLog || hasStore {
		return err
	}
	if hasPeers {
		if !id.Joined {
			n.log.Warn("the directories log and store are missing or empty: the node waits for a copy from its cluster", "data", n.dir.Path(),
				"remedy", "Start the other nodes. If a volume is not mounted, stop this node, mount it, and start the node again.")
		}
		return nil
	}
	return fmt.Errorf("%s and %s are missing or empty, but the node belongs to cluster %s. Put them back, restore a backup, "+
		"or start with an empty data directory", n.dir.Path(datadir.LogDir), n.dir.Path(datadir.StoreDir), id.ClusterID)
}

// remembersCluster reports whether the node's identity proves that its cluster has formed. Nodes that have lost their logs
// would otherwise found another one, and exclude the members that have the data. An initial snapshot and a rejoin
// supply the id earlier, but their clusters begin with one member, which needs no other's consent.
func (n *Node) remembersCluster() bool { return n.dir.Identity().ClusterID != "" }

// watchReads must precede the opening of a directory for salvageData.
func (o *Options) watchReads() {
	o.watched = salvage.NewDisk(o.FS)
	o.FS = o.watched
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
		Dir: dir, Disk: o.watched, Fatal: o.Fatal, Level: o.program().Level, Skip: skip, Group: group, Discard: discard,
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
