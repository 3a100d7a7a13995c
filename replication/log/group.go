package log

import (
	"fmt"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Group is one group's part of a Log. It implements raft.Storage.
type Group struct {
	log *Log
	id  uint64

	mu       sync.Mutex
	index    index
	hard     *raftpb.HardState
	conf     *raftpb.ConfState
	snapshot func() (*raftpb.Snapshot, error)
	verified verifiedCache
	summed   [summedMax]summed // checksums of recent large entries, at index % summedMax

	interrupted bool   // recovery has missed records since the last entry: see anchor
	laterCommit uint64 // the commit index that recovery has found since then

	written groupState // the state that is in the files; only the writer uses it
	// durable is the truncation point that is on disk.
	durable atomic.Uint64
}

var _ raft.Storage = (*Group)(nil)

// Write is the data of one Append. Its parts are stored in this order: the snapshot marker, the
// hard state, the entries.
type Write struct {
	// HardState is the state to store, or nil or empty if it is unchanged.
	HardState *raftpb.HardState
	// Entries must be contiguous. They replace the group's entries from their first index on. They and
	// their Data must never change afterwards, because the tail cache keeps them.
	Entries []*raftpb.Entry
	// SnapshotIndex, if not 0, empties the group's log, which then starts after that index.
	SnapshotIndex, SnapshotTerm uint64
	// Sync makes done wait until this write and all earlier ones are on disk.
	Sync bool
}

func newGroup(l *Log, id uint64) *Group {
	return &Group{log: l, id: id, index: newIndex(), conf: &raftpb.ConfState{},
		written: groupState{group: id}}
}

// ID returns the group's number.
func (g *Group) ID() uint64 { return g.id }

// SetConfState supplies InitialState's membership, which lives in the machine's checkpoint. Call it
// before raft starts.
func (g *Group) SetConfState(cs *raftpb.ConfState) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conf = proto.CloneOf(raftpb.EnsureConfState(cs))
}

// SetSnapshot sets the function that Snapshot calls. Call it before Raft starts; without it,
// Snapshot reports that none is available yet.
func (g *Group) SetSnapshot(f func() (*raftpb.Snapshot, error)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.snapshot = f
}

// Append queues w and makes it visible to the Storage methods at once. It never blocks on the disk.
// done may be nil; it runs on the writer's goroutine once w is written and, with w.Sync, synced. A
// Write with neither Sync nor done is deferred until the next one that has either.
func (g *Group) Append(w Write, done func()) {
	if err := g.append(w, op{group: g, sync: w.Sync, done: done, wake: w.Sync || done != nil}); err != nil {
		g.log.fail(err)
	}
}

func (g *Group) append(w Write, o op) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.SnapshotIndex > g.index.truncated.index {
		o.snapshot = position{w.SnapshotIndex, w.SnapshotTerm}
		g.index.restart(o.snapshot)
		g.verified.clear()
	}
	if !raft.IsEmptyHardState(w.HardState) {
		g.hard, o.hard = w.HardState, w.HardState
	}
	if err := g.admit(w.Entries, &o); err != nil {
		return err
	}
	g.log.enqueue(o)
	return nil
}

// admit adds entries to the in-memory index and to the write request o. It skips those that are
// already truncated.
func (g *Group) admit(entries []*raftpb.Entry, o *op) error {
	for len(entries) > 0 && entries[0].GetIndex() <= g.index.truncated.index {
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil
	}
	if first, last := entries[0].GetIndex(), g.index.last(); first > last+1 {
		return fmt.Errorf("log: group %d: appending entry %d after %d would leave a gap", g.id, first, last)
	} else if first <= last {
		g.verified.clear()
	}
	next := entries[0].GetIndex()
	o.previous, _ = g.index.term(next - 1)
	for _, e := range entries {
		if e.GetIndex() != next || len(e.Data) > dataBytesMax {
			return fmt.Errorf("log: group %d: entry %d of %d bytes is too large or out of order, expected entry %d",
				g.id, e.GetIndex(), len(e.Data), next)
		}
		g.index.put(next, makeSlot(e.GetTerm(), e.GetType(), len(e.Data)))
		g.index.tail = append(g.index.tail, e)
		o.bytes += recordBytes(len(e.Data))
		next++
	}
	o.entries = entries
	return nil
}

// TruncateTo discards the group's entries up to and including index, whose term is term. The record
// is written with the next sync. An index at or below an earlier one is ignored.
func (g *Group) TruncateTo(index, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if index <= g.index.truncated.index {
		return
	}
	p := position{index, term}
	g.index.truncate(p)
	g.index.trim()
	g.log.enqueue(op{group: g, truncate: p})
}

// needs reports whether the group still needs a segment, whose entries of this group are r. That is
// so if Raft needs an entry up to r.Last that is stored in this segment or an older one.
// Older segments count because recovery cannot reach later entries across a gap. If the segment is
// not needed, point is the truncation that must be on disk before it is dropped.
func (g *Group) needs(r GroupRange, segment uint64) (point uint64, needed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.index.upTo(r.Last) {
		if s.segment != 0 && uint64(s.segment) <= segment {
			return 0, true
		}
	}
	return min(g.index.truncated.index, r.Last), false
}

// settled reports whether the truncation up to point, and all entries that overwrite those in r,
// have been written.
func (g *Group) settled(r GroupRange, point uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.index.upTo(r.Last) {
		if s.segment == 0 {
			return false
		}
	}
	return g.durable.Load() >= point
}

// place records where entries were written. An entry that has been overwritten since is skipped,
// because its term differs.
func (g *Group) place(marks []mark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range marks {
		if s, err := g.index.at(m.index); err == nil && s.term == m.slot.term {
			g.index.slots[m.index-g.index.base] = m.slot
		}
		if chunksOf(m.slot.bytes()) > 0 {
			g.summed[m.index%summedMax] = summed{position{m.index, m.slot.term}, m.whole}
		}
	}
}

// forget evicts the written entries up to index from the cache of recent entries.
func (g *Group) forget(index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index.dropTail(index, false)
}

// InitialState implements raft.Storage.
func (g *Group) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.hard, proto.CloneOf(g.conf), nil
}

// FirstIndex implements raft.Storage.
func (g *Group) FirstIndex() (uint64, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.index.truncated.index + 1, nil
}

// LastIndex implements raft.Storage.
func (g *Group) LastIndex() (uint64, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.index.lastPosition().index, nil
}

// Term implements raft.Storage.
func (g *Group) Term(i uint64) (uint64, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.index.term(i)
}

// Snapshot implements raft.Storage by the function given to SetSnapshot.
func (g *Group) Snapshot() (*raftpb.Snapshot, error) {
	g.mu.Lock()
	f := g.snapshot
	g.mu.Unlock()
	if f == nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return f()
}
