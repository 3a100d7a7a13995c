package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/splitfile"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	restoreBytes   = 4 << 20          // bytes of entries in one proposal
	restoreItems   = 512              // entries in one proposal
	restorePause   = 2 * time.Second  // the time after which entries that were not applied are proposed again
	restoreTimeout = 10 * time.Minute // how long any step may make no progress
)

// Past is the content of a backup: snapshots, and the entries after them.
type Past interface {
	// Seed describes the backed-up cluster and its snapshots.
	Seed() wire.Seed
	// Fetch copies the snapshots into a directory, named by link.SeedPath.
	Fetch(ctx context.Context, fs vfs.FS, dir string) error
	// Entries calls each for the entries after the snapshots, in each group's order.
	Entries(ctx context.Context, each func(group uint64, item wire.Item) error) error
}

// Restored describes the cluster that a restore has created.
type Restored struct {
	Cluster string          `json:"cluster"`
	Former  string          `json:"former"` // the backed-up cluster
	Groups  []RestoredGroup `json:"groups"`
	// AutomaticFailover reports that the backed-up cluster is known to have had automatic failover.
	AutomaticFailover bool `json:"automatic_failover"`
}

// RestoredGroup is the position to which a group was restored, and its fingerprint there.
type RestoredGroup struct {
	Group       uint64 `json:"group"`
	Index       uint64 `json:"index"`
	Stamp       int64  `json:"stamp"` // Unix ms
	Fingerprint string `json:"fingerprint"`
}

// Replay attaches every group to a backup as a standby would, and replays the entries. The groups
// stay standbys, so their time stands still. level is the feature level that this version reads,
// and peer this node's peer address.
func Replay(ctx context.Context, set *groups.Set, level uint64, peer string, record *Seed, past Past) error {
	own := record.Standby
	if err := carryOut(ctx, set, groups.System, &entry.ClusterInit{ID: own}, func() bool { return set.ClusterID() == own }); err != nil {
		return err
	}
	for _, f := range record.Seed.Files {
		g := f.Position.Group
		attach := entry.LinkAttach{
			Cluster:     own,
			Source:      record.Seed.Cluster,
			Generation:  record.Seed.Generation,
			Position:    f.Position.Position,
			Fingerprint: f.Fingerprint,
		}
		if err := carryOut(ctx, set, g, &attach, func() bool { return set.Link(g).Role == core.RoleStandby }); err != nil {
			return fmt.Errorf("%w: the snapshot may not match the backup's manifest", err)
		}
	}
	x := replaying{set: set, level: level, peer: peer, own: own, seed: record.Seed.Seed, undated: map[uint64][]wire.Item{}}
	if err := x.replayAll(ctx, past); err != nil {
		return err
	}
	return x.grow(ctx, uint64(set.Count()))
}

// Relive replays a backup as Replay does, and promotes the groups.
func Relive(ctx context.Context, set *groups.Set, level uint64, peer string, record *Seed, past Past) (r Restored, err error) {
	if err := Replay(ctx, set, level, peer, record, past); err != nil {
		return r, err
	}
	own := record.Standby
	r = Restored{Cluster: own, Former: record.Seed.Cluster}
	generation := entry.Generation{Number: record.Seed.Generation.Number + 1, Cluster: own}
	for _, g := range set.All() {
		promote := entry.LinkPromote{Cluster: own, Generation: generation}
		if err := carryOut(ctx, set, g, &promote, func() bool { return set.Link(g).Role == core.RolePromoted }); err != nil {
			return r, err
		}
		l := set.Link(g)
		r.Groups = append(r.Groups, RestoredGroup{
			Group:       g,
			Index:       l.Position.Index,
			Stamp:       l.Stamp,
			Fingerprint: fmt.Sprintf("%016x", l.Print),
		})
	}
	return r, nil
}

// carryOut proposes a local command until done returns true.
func carryOut(ctx context.Context, set *groups.Set, group uint64, cmd entry.Command, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	if err := set.CommitLocal(ctx, group, cmd, done); err != nil {
		return fmt.Errorf("the restore made no progress in group %d: %w", group, err)
	}
	return nil
}

// replaying proposes a backup's entries in batches. This node leads every group.
type replaying struct {
	set       *groups.Set
	level     uint64 // the feature level that this version reads
	peer, own string // this node's peer address, and the new cluster's id
	seed      wire.Seed
	group     uint64
	held      []entry.Replay
	bytes     int
	undated   map[uint64][]wire.Item
	postponed map[uint64]*link.Postponed // by group: the entry at which its replay has stopped
}

// take proposes an entry of the backup. Raft's empty entries have no timestamp, and so do not prove
// that a new group existed at the restore point. They are held back until a dated entry follows.
func (x *replaying) take(ctx context.Context, group uint64, item wire.Item) error {
	items := append(x.undated[group], item)
	if group >= uint64(len(x.set.All())) && len(item.Data) == 0 {
		x.undated[group] = items
		return nil
	}
	delete(x.undated, group)
	for _, item := range items {
		if err := x.hold(ctx, group, item); err != nil {
			return err
		}
	}
	return nil
}

func (x *replaying) hold(ctx context.Context, group uint64, item wire.Item) error {
	if group != x.group || x.bytes >= restoreBytes || len(x.held) >= restoreItems {
		if err := x.flush(ctx); err != nil {
			return err
		}
	}
	if err := x.grow(ctx, group); err != nil {
		return err
	}
	if err := entry.Readable(item.Data, x.level); err != nil {
		return fmt.Errorf("entry %d of group %d needs a newer version: %w; restore with the version that the cluster ran",
			item.Index, group, err)
	}
	x.group = group
	x.bytes += len(item.Data)
	x.held = append(x.held, entry.Replay{
		Source:      x.seed.Cluster,
		Generation:  x.seed.Generation,
		Group:       group,
		Position:    item.Position,
		Fingerprint: item.Fingerprint,
		Inner:       item.Data,
	})
	return nil
}

// grow adds the groups up to highest, which began after the snapshots.
func (x *replaying) grow(ctx context.Context, highest uint64) error {
	for id := uint64(len(x.set.All())); id <= highest; id++ {
		if err := x.set.Grow(int(id)); err != nil {
			return err
		}
		if err := x.set.Replica(id).Raft().Found(ctx, map[uint64]string{x.set.Self(): x.peer}); err != nil {
			return err
		}
		attach := entry.LinkAttach{
			Cluster:     x.own,
			Source:      x.seed.Cluster,
			Generation:  x.seed.Generation,
			Position:    entry.Origin(),
			Fingerprint: core.EmptyFingerprint(),
		}
		if err := carryOut(ctx, x.set, id, &attach, func() bool { return x.set.Link(id).Role == core.RoleStandby }); err != nil {
			return err
		}
	}
	return nil
}

// flush proposes the buffered entries of the backup, and returns once they are applied.
func (x *replaying) flush(ctx context.Context) error {
	held := x.held
	x.held = nil
	x.bytes = 0
	if len(held) == 0 || x.postponed[x.group] != nil {
		return nil
	}
	r := replica{set: x.set, group: x.group}
	last := held[len(held)-1].Position.Index
	for began, at := time.Now(), uint64(0); ; {
		err := r.Replay(held)
		if p, ok := errors.AsType[*link.Postponed](err); ok {
			x.postponed[x.group] = p
			last = p.Index - 1
			held = slices.DeleteFunc(held, func(e entry.Replay) bool { return e.Position.Index > last })
		} else if err != nil && !errors.Is(err, replication.ErrNoLeader) {
			return err
		}
		once, cancel := context.WithTimeout(ctx, restorePause)
		r.Wait(once, last)
		cancel()
		now := x.set.Link(x.group)
		full, why := x.set.Node().ReadOnly()
		switch {
		case full:
			return fmt.Errorf("group %d has stalled at entry %d: %s", x.group, now.Position.Index, why)
		case now.Diverged != 0:
			return fmt.Errorf("group %d: the restored state differs from the original after entry %d: restore to an earlier time",
				x.group, now.Diverged)
		case now.Position.Index >= last:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case now.Position.Index > at:
			began, at = time.Now(), now.Position.Index
		case time.Since(began) > restoreTimeout:
			return fmt.Errorf("group %d makes no progress after entry %d", x.group, at)
		}
		held = slices.DeleteFunc(held, func(e entry.Replay) bool { return e.Position.Index <= now.Position.Index })
	}
}

// SeedFromPast copies a backup's snapshots into an empty data directory.
func SeedFromPast(ctx context.Context, dir *datadir.Dir, past Past) (*Seed, error) {
	record := &Seed{Standby: uuid.NewString(), Whole: true, Seed: link.Fetched{Seed: past.Seed()}}
	bytes := roomToLoad(record.Seed.Seed)
	if _, ok := past.(interface{ InPlace() }); ok {
		bytes = seedBytes(record.Seed.Seed) // the files are on this volume already
	}
	if err := dir.HasRoom(uint64(bytes)); err != nil {
		return nil, err
	}
	if err := past.Fetch(ctx, splitfile.FS{FS: dir.FS()}, dir.Path(SeedDir)); err != nil {
		return nil, err
	}
	return record, writeSeed(dir, record)
}
