package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	restoreBytes     = 4 << 20          // of entries that are handed over at a time
	restoreItems     = 512              // and how many
	restorePause     = 2 * time.Second  // before entries that do not show are handed over again
	restoreWithRetry = 10 * time.Minute // for any step without progress
)

// Past is what a backup has of a cluster: snapshots, and the entries that follow.
type Past interface {
	// Seed is the cluster whose past it is, and its snapshots.
	Seed() wire.Seed
	// Fetch brings the snapshots' files into a folder, where link.SeedPath has them.
	Fetch(ctx context.Context, fs vfs.FS, dir string) error
	// Entries hands on what follows the snapshots, each group's in order, up to where it is to end.
	Entries(ctx context.Context, each func(group uint64, item wire.Item) error) error
}

// RestoreOptions say what is made of a past. Of Config it needs Data, NodeID and Peer.
type RestoreOptions struct {
	Options
	Past Past
}

// Restored is the cluster that was made.
type Restored struct {
	Cluster string          `json:"cluster"`
	Former  string          `json:"former"` // the cluster whose past it has
	Groups  []RestoredGroup `json:"groups"`
}

// RestoredGroup is the place in the former cluster's log to which a group was brought, and its state's fingerprint there.
type RestoredGroup struct {
	Group       uint64 `json:"group"`
	Index       uint64 `json:"index"`
	Stamp       int64  `json:"stamp"` // Unix ms
	Fingerprint string `json:"fingerprint"`
}

// Restore makes the folder of a new cluster's first node out of a past: as a standby that begins with a seed, replays what follows and
// is promoted, without a port open. Others may join the node once it runs. The folder has to be empty, or of a restore that was
// broken off: that one's files go. After an error the folder is as it was found.
func Restore(ctx context.Context, o RestoreOptions) (r Restored, err error) {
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

func (n *Node) restore(ctx context.Context, past Past) (r Restored, err error) {
	seed := past.Seed()
	var bytes uint64
	for _, f := range seed.Files {
		bytes += uint64(f.Bytes)
	}
	if err := n.dir.HasRoom(bytes); err != nil {
		return r, err
	}
	record := &seedRecord{Standby: uuid.NewString(), Whole: true, Seed: link.Fetched{Seed: seed}}
	if err := past.Fetch(ctx, n.dir.FS(), n.dir.Path(seedDir)); err != nil {
		return r, err
	}
	if err := errors.Join(writeSeed(n.dir, record), n.claim(ctx, record), n.openStore()); err != nil {
		return r, err
	}
	if err := n.takeSeed(ctx, record); err != nil {
		return r, err
	}
	if err := n.startRaft(""); err != nil {
		return r, err
	}
	r, err = n.relive(ctx, record, past)
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	if err = errors.Join(err, n.raft.Stop(stop)); err != nil {
		return r, err
	}
	return r, n.dir.FinishRestore()
}

// relive attaches every group to its past, replays that, and promotes them.
func (n *Node) relive(ctx context.Context, record *seedRecord, past Past) (r Restored, err error) {
	own := record.Standby
	if err := n.carryOut(ctx, groups.System, &entry.ClusterInit{ID: own}, func() bool { return n.presentID() == own }); err != nil {
		return r, err
	}
	for _, f := range record.Seed.Files {
		g := f.Position.Group
		attach := entry.LinkAttach{
			Cluster: own, Source: record.Seed.Cluster, Generation: record.Seed.Generation, Position: f.Position.Position, Fingerprint: f.Fingerprint,
		}
		if err := n.carryOut(ctx, g, &attach, func() bool { return n.groups.Link(g).Role == core.RoleStandby }); err != nil {
			return r, fmt.Errorf("%w: its state may not be the one that the backup names", err)
		}
	}
	x := replaying{n: n, seed: record.Seed.Seed}
	if err := past.Entries(ctx, func(group uint64, item wire.Item) error { return x.take(ctx, group, item) }); err != nil {
		return r, err
	}
	if err := x.flush(ctx); err != nil {
		return r, err
	}
	r = Restored{Cluster: own, Former: record.Seed.Cluster}
	generation := entry.Generation{Number: record.Seed.Generation.Number + 1, Cluster: own}
	for _, g := range n.groups.All() {
		promote := entry.LinkPromote{Cluster: own, Generation: generation}
		if err := n.carryOut(ctx, g, &promote, func() bool { return n.groups.Link(g).Role == core.RolePromoted }); err != nil {
			return r, err
		}
		l := n.groups.Link(g)
		r.Groups = append(r.Groups, RestoredGroup{Group: g, Index: l.Position.Index, Stamp: l.Stamp, Fingerprint: fmt.Sprintf("%016x", l.Print)})
	}
	return r, nil
}

// carryOut has a local fact carried out.
func (n *Node) carryOut(ctx context.Context, group uint64, cmd entry.Command, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, restoreWithRetry)
	defer cancel()
	if err := n.groups.CommitLocal(ctx, group, cmd, done); err != nil {
		return fmt.Errorf("group %d does not take %T: %w", group, cmd, err)
	}
	return nil
}

// replaying hands entries to the groups' leader, which is this node, some at a time.
type replaying struct {
	n     *Node
	seed  wire.Seed
	group uint64
	held  []entry.Replay
	bytes int
}

func (x *replaying) take(ctx context.Context, group uint64, item wire.Item) error {
	if group != x.group || x.bytes >= restoreBytes || len(x.held) >= restoreItems {
		if err := x.flush(ctx); err != nil {
			return err
		}
	}
	if err := entry.Readable(item.Data, x.n.level()); err != nil {
		return fmt.Errorf("entry %d of group %d is not for this version to read: %w; restore with the version that the cluster had", item.Index, group, err)
	}
	x.group, x.bytes = group, x.bytes+len(item.Data)
	x.held = append(x.held, entry.Replay{
		Source: x.seed.Cluster, Generation: x.seed.Generation, Group: group, Position: item.Position, Fingerprint: item.Fingerprint, Inner: item.Data,
	})
	return nil
}

// flush returns once what is held is applied.
func (x *replaying) flush(ctx context.Context) error {
	if len(x.held) == 0 {
		return nil
	}
	held := x.held
	x.held, x.bytes = nil, 0
	local, ok := x.n.groups.Local(x.group)
	if !ok {
		return fmt.Errorf("group %d: %w", x.group, groups.ErrNoReplica)
	}
	r, last := replica{x.n, local}, held[len(held)-1].Position.Index
	for began, at := time.Now(), uint64(0); ; {
		if err := r.Replay(held); err != nil && !errors.Is(err, replication.ErrNoLeader) {
			return err
		}
		once, cancel := context.WithTimeout(ctx, restorePause)
		r.Wait(once, last)
		cancel()
		now := x.n.groups.Link(x.group)
		full, why := x.n.raft.ReadOnly()
		switch {
		case full:
			return fmt.Errorf("group %d stands still at entry %d: %s", x.group, now.Position.Index, why)
		case now.Diverged != 0:
			return fmt.Errorf("group %d: after entry %d its cluster had another state than what comes of this backup: it cannot be restored beyond that",
				x.group, now.Diverged)
		case now.Position.Index >= last:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case now.Position.Index > at:
			began, at = time.Now(), now.Position.Index
		case time.Since(began) > restoreWithRetry:
			return fmt.Errorf("group %d does not go on from entry %d", x.group, at)
		}
		held = slices.DeleteFunc(held, func(e entry.Replay) bool { return e.Position.Index <= now.Position.Index })
	}
}
