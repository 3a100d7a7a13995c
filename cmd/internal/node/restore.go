package node

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/standby"
)

// RestoreOptions say what is made of a past. Of Config it needs Data, NodeID and Peer.
type RestoreOptions struct {
	Options
	Past standby.Past
}

// Restore makes the folder of a new cluster's first node out of a past: as a standby that begins with a seed, replays what follows and
// is promoted, without a port open. Others may join the node once it runs. The folder has to be empty, or of a restore that was
// broken off: that one's files go. After an error the folder is as it was found.
func Restore(ctx context.Context, o RestoreOptions) (r standby.Restored, err error) {
	dir, err := datadir.OpenToRestore(o.FS, o.Config.Data, o.program())
	if err != nil {
		return r, err
	}
	n := newNode(o.Options, dir)
	n.cfg.LinkSource, n.cfg.Standby, n.cfg.Cluster, n.cfg.Join = "", false, "", ""
	if r, err = n.restore(ctx, o.Past); err == nil {
		return r, n.release()
	}
	return r, errors.Join(err, n.release(), dir.UndoRestore())
}

func (n *Node) restore(ctx context.Context, past standby.Past) (r standby.Restored, err error) {
	record, err := standby.SeedFromPast(ctx, n.dir, past)
	if err != nil {
		return r, err
	}
	if err := errors.Join(n.claim(ctx, record), n.openStore()); err != nil {
		return r, err
	}
	if err := record.Load(ctx, n.dir, n.groups, n.cfg.Peer); err != nil {
		return r, err
	}
	if err := n.startRaft(""); err != nil {
		return r, err
	}
	r, err = standby.Relive(ctx, n.groups, n.levels.reads, record, past)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	if err = errors.Join(err, n.raft.Stop(stop)); err != nil {
		return r, err
	}
	return r, n.dir.FinishRestore()
}
