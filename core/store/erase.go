package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/replication/durable"
)

// A deleted key stays in Pebble's tables until a compaction merges it with its tombstone while no snapshot can see it.

const erasePoll = 100 * time.Millisecond

// allKeys covers every group's keys.
var allKeys = keyRange{[]byte{0}, []byte{0xff}}

func (d *DB) allGroups() []*Group {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []*Group
	for _, id := range slices.Sorted(maps.Keys(d.groups)) {
		list = append(list, d.groups[id])
	}
	return list
}

// openGroups leaves out a group that is still being opened.
func (d *DB) openGroups() []*Group {
	return slices.DeleteFunc(d.allGroups(), func(g *Group) bool { return !g.open.Load() })
}

// StrayFiles returns the streams' files that are not in use, but may be the only copy of a message. Safe from any goroutine.
func (d *DB) StrayFiles() (paths []string) {
	for _, g := range d.openGroups() {
		paths = append(paths, g.kept.set.Strays()...)
	}
	return paths
}

// TrimStreams rewrites the streams' files that begin with removed messages. The next checkpoint deletes the old files.
// It returns the bytes that it has written. Safe from any goroutine.
func (d *DB) TrimStreams(ctx context.Context) (written int64, err error) {
	for _, g := range d.openGroups() {
		bytes, failure := g.kept.set.Trim(ctx)
		written += bytes
		err = errors.Join(err, failure)
	}
	return written, err
}

// Postpones reports whether a group's last checkpoint has left a content without a reference in the store, because
// it is pinned or next to a pinned one. Safe from any goroutine.
func (d *DB) Postpones() bool {
	return slices.ContainsFunc(d.allGroups(), func(g *Group) bool { return g.postpones.Load() })
}

// Sizes returns the size of the store's tables, and the bytes that this process has written to them. Safe from any goroutine.
func (d *DB) Sizes() (stored, written int64) {
	for _, level := range pebbleOf(d).Metrics().Levels {
		stored += level.TablesSize
		written += int64(level.TableBytesFlushed + level.TableBytesCompacted)
	}
	return stored, written
}

// Erase returns once no table has a row or a content that a finished checkpoint has deleted or replaced. It waits for
// the open snapshots, and rewrites only the tables that overlap a newer one. It must end before Close.
func (d *DB) Erase(ctx context.Context) error {
	cleaned := make(chan struct{})
	d.schedule(func(context.Context) error { // the cleanups before it have the rest of the deletions
		close(cleaned)
		return nil
	})
	if err := awaitErasure(ctx, func() bool { return isClosed(cleaned) }); err != nil {
		return err
	}
	if err := d.awaitSnapshots(ctx); err != nil {
		return err
	}
	hiding, err := d.overlapHidingTables()
	if err == nil {
		err = d.flush()
	}
	if err == nil {
		err = pebbleOf(d).Compact(ctx, allKeys.start, allKeys.end, true) // in parts, which leaves out the tables between them
	}
	if err != nil {
		return fmt.Errorf("compacting the store: %w", err)
	}
	live := d.tables()
	if i := slices.IndexFunc(hiding, func(path string) bool { return live[path].path != "" }); i >= 0 {
		return fmt.Errorf("%s was not compacted", hiding[i])
	}
	return d.awaitRemovals(ctx)
}

func awaitErasure(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(erasePoll):
		}
	}
	return nil
}

// awaitSnapshots returns once the snapshots that were open at the call are closed, and no table is being written for them.
func (d *DB) awaitSnapshots(ctx context.Context) error {
	mark := pebbleOf(d).NewBatch()
	defer mark.Close()
	mark.Delete(allKeys.start, nil) // no group has this key
	if err := d.apply(mark); err != nil {
		return err
	}
	err := awaitErasure(ctx, func() bool {
		open := pebbleOf(d).Metrics().Snapshots
		return open.Count == 0 || open.EarliestSeqNum > mark.SeqNum()
	})
	if err == nil {
		err = d.flush()
	}
	if err != nil {
		return err
	}
	_, newest := d.compactions.span()
	return awaitErasure(ctx, func() bool {
		oldest, _ := d.compactions.span()
		return oldest > newest
	})
}

// runningCompactions has the numbers of Pebble's jobs that compact tables.
type runningCompactions struct {
	mu   sync.Mutex
	jobs []int
}

func (c *runningCompactions) began(info pebble.CompactionInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = append(c.jobs, info.JobID)
}

func (c *runningCompactions) ended(info pebble.CompactionInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = slices.DeleteFunc(c.jobs, func(job int) bool { return job == info.JobID })
}

// span returns the lowest and the highest number. Without a job, the lowest is above every number.
func (c *runningCompactions) span() (oldest, newest int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.jobs) == 0 {
		return math.MaxInt, 0
	}
	return slices.Min(c.jobs), slices.Max(c.jobs)
}

// overlapHidingTables returns the tables that have invisible keys: those kept for a snapshot, and those that a repair has
// excised. Pebble rewrites no table that nothing overlaps. So each gets a deletion of range keys, of which the store has none.
func (d *DB) overlapHidingTables() (paths []string, err error) {
	levels, err := pebbleOf(d).SSTables(pebble.WithProperties())
	if err != nil {
		return nil, err
	}
	b := pebbleOf(d).NewBatch()
	defer b.Close()
	for _, t := range slices.Concat(levels...) {
		if t.Virtual || t.Properties.SnapshotPinnedKeys > 0 {
			paths = append(paths, d.fs.PathJoin(d.dir, t.BackingSSTNum.String()+".sst"))
			err = errors.Join(err, b.RangeKeyDelete(t.Smallest.UserKey, append(slices.Clone(t.Largest.UserKey), 0), nil))
		}
	}
	return paths, errors.Join(err, d.apply(b))
}

// awaitRemovals returns once Pebble has deleted the tables that it no longer lists, which readers may delay.
func (d *DB) awaitRemovals(ctx context.Context) error {
	names, err := d.plainFS.List(d.dir)
	if err != nil {
		return err
	}
	err = awaitErasure(ctx, func() bool {
		live := d.tables()
		now, err := d.plainFS.List(d.dir)
		if err != nil {
			return false
		}
		slices.Sort(now)
		names = slices.DeleteFunc(names, func(name string) bool {
			_, exists := slices.BinarySearch(now, name)
			return !exists || !isTable(name) || live[d.fs.PathJoin(d.dir, name)].path != ""
		})
		return len(names) == 0
	})
	if err != nil {
		return err
	}
	for _, g := range d.openGroups() {
		err = errors.Join(err, g.kept.set.SyncRemovals())
	}
	return errors.Join(err, durable.SyncDir(d.plainFS, d.dir))
}
