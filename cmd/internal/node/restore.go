package node

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/sitemap"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
)

// RestoreOptions configure Restore. Config needs Data, NodeID and Peer.
type RestoreOptions struct {
	Options
	Past standby.Past

	declared *declaredRestore // nil for the command
}

// declaredRestore is a restore by the setting restore-from.
type declaredRestore struct {
	clients []string // the client addresses of the nodes that are known to be empty
	done    func(context.Context) error
}

// Restore creates the data directory of a new cluster's first node from a backup, with no port
// open: it loads the snapshots as a standby would, replays the entries and promotes itself. The
// directory must be empty or hold an unfinished restore, which is removed. After an error it is
// empty.
func Restore(ctx context.Context, o RestoreOptions) (r standby.Restored, err error) {
	n, err := newRestoring(o.Options)
	if err != nil {
		return r, err
	}
	if r, err = n.restore(ctx, o.Past, o.declared); err == nil {
		return r, n.close(ctx)
	}
	return r, errors.Join(err, n.close(ctx), n.dir.UndoRestore())
}

// newRestoring returns a node without peers, whose empty data directory is to get a backup.
func newRestoring(o Options) (*Node, error) {
	dir, err := datadir.OpenToRestore(o.FS, o.Config.Data, o.program())
	if err != nil {
		return nil, err
	}
	return newNode(o, dir), nil
}

// withPast loads a backup's snapshots, and runs the groups for the duration of work.
func (n *Node) withPast(ctx context.Context, past standby.Past, work func() error) (err error) {
	if n.seed, err = standby.SeedFromPast(ctx, n.dir, past); err != nil {
		return err
	}
	n.seed.Standby = backup.NewRestoredID() // loading the snapshots saves it, and no interrupted restore is resumed
	if err := n.take(ctx, n.offlineSteps(ctx)); err != nil {
		return err
	}
	return n.withRaft(ctx, work)
}

func (n *Node) restore(ctx context.Context, past standby.Past, declared *declaredRestore) (r standby.Restored, err error) {
	err = n.withPast(ctx, past, func() (err error) {
		r, err = standby.Relive(ctx, n.groups, n.levels.Reads(), n.plan.Peer, n.seed, past)
		if err != nil {
			return err
		}
		r.AutomaticFailover, err = n.site.Failover().MarkCopy(ctx, failover.Restored, r.Former)
		if err != nil {
			return err
		}
		if err := n.finalizeRestored(ctx); err != nil {
			return err
		}
		takesOver := false
		if declared != nil {
			if takesOver, err = n.restoreAsDeclared(ctx, declared.clients); err != nil {
				return err
			}
		}
		return errors.Join(n.groups.SetHeld(ctx, !takesOver), sitemap.RenewDeployment(ctx, n.groups))
	})
	if err != nil {
		return r, err
	}
	if err := n.dir.SetGroups(len(n.groups.Data())); err != nil {
		return r, err
	}
	if err := n.dir.FinishRestore(); err != nil || declared == nil {
		return r, err
	}
	return r, declared.done(ctx)
}

// finalizeRestored gives a restored cluster the newest feature level, as a new cluster has. It has no older node to wait
// for, and would otherwise lack the newest defaults, such as synchronous pairs.
func (n *Node) finalizeRestored(ctx context.Context) error {
	level := n.levels.Reads()
	raise := entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})
	for _, g := range n.groups.All() {
		if err := n.groups.Commit(ctx, g, raise, func() bool { return n.groups.Level(g) >= level }); err != nil {
			return err
		}
	}
	return nil
}
