package simtest

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
)

// Disk is one group's log in memory. Appends are visible at once, and durable after Sync. A crash
// keeps the durable writes and a chosen prefix of the later ones.
type Disk struct {
	seen, durable contents
	waiting       []operation
	conf          *pb.ConfState
	snapshot      func() (*pb.Snapshot, error)
	// Immediate makes every append sync at once. It is needed during a node's start, which waits for
	// the disk.
	Immediate bool
	// Syncs counts the calls of Sync.
	Syncs int
}

var _ replication.GroupLog = (*Disk)(nil)

type operation struct {
	write    log.Write
	truncate uint64
	term     uint64
	done     func()
}

// contents is a log: the hard state, and the entries after the truncation point (index, term).
type contents struct {
	index, term uint64
	entries     []*pb.Entry
	hard        *pb.HardState
}

func (c *contents) do(o operation) {
	if o.truncate != 0 {
		if o.truncate > c.index && o.truncate <= c.last() {
			c.entries = slices.Clone(c.entries[o.truncate-c.index:])
			c.index = o.truncate
			c.term = o.term
		}
		return
	}
	if w := o.write; w.SnapshotIndex > c.index {
		*c = contents{index: w.SnapshotIndex, term: w.SnapshotTerm, hard: c.hard}
	}
	if !raft.IsEmptyHardState(o.write.HardState) {
		c.hard = o.write.HardState
	}
	if es := o.write.Entries; len(es) > 0 {
		c.entries = append(slices.Clip(c.entries[:es[0].GetIndex()-c.index-1]), es...)
	}
}

func (c *contents) last() uint64 { return c.index + uint64(len(c.entries)) }

func (d *Disk) put(o operation) {
	d.seen.do(o)
	d.waiting = append(d.waiting, o)
	if d.Immediate {
		d.Sync()
	}
}

// Append makes w readable at once, and calls done at the next Sync.
func (d *Disk) Append(w log.Write, done func()) { d.put(operation{write: w, done: done}) }

// TruncateTo drops the entries up to index.
func (d *Disk) TruncateTo(index, term uint64) { d.put(operation{truncate: index, term: term}) }

// Sync makes all pending writes durable and runs their callbacks. It reports whether there were
// any.
func (d *Disk) Sync() bool {
	ops := d.waiting
	d.waiting = nil
	for _, o := range ops {
		d.durable.do(o)
	}
	for _, o := range ops {
		if o.done != nil {
			o.done()
		}
	}
	d.Syncs++
	return len(ops) > 0
}

// Unsynced is the number of appends and truncations that a crash may lose.
func (d *Disk) Unsynced() int { return len(d.waiting) }

// Crash loses all but the first keep of the unsynced operations.
func (d *Disk) Crash(keep int) {
	for _, o := range d.waiting[:keep] {
		d.durable.do(o)
	}
	d.waiting = nil
	d.seen = d.durable
	d.seen.entries = slices.Clone(d.durable.entries)
}

// SetConfState sets the membership that InitialState returns.
func (d *Disk) SetConfState(cs *pb.ConfState) { d.conf = cs }

// SetSnapshot sets the function that Snapshot calls.
func (d *Disk) SetSnapshot(f func() (*pb.Snapshot, error)) { d.snapshot = f }

// Snapshot calls the function given to SetSnapshot.
func (d *Disk) Snapshot() (*pb.Snapshot, error) { return d.snapshot() }

// InitialState returns the last hard state that was appended, and the membership.
func (d *Disk) InitialState() (*pb.HardState, *pb.ConfState, error) { return d.seen.hard, d.conf, nil }

// FirstIndex returns the index of the first entry that is not truncated.
func (d *Disk) FirstIndex() (uint64, error) { return d.seen.index + 1, nil }

// LastIndex returns the index of the last entry.
func (d *Disk) LastIndex() (uint64, error) { return d.seen.last(), nil }

// Term returns an entry's term.
func (d *Disk) Term(i uint64) (uint64, error) {
	switch c := &d.seen; {
	case i < c.index:
		return 0, raft.ErrCompacted
	case i == c.index:
		return c.term, nil
	case i > c.last():
		return 0, raft.ErrUnavailable
	default:
		return c.entries[i-c.index-1].GetTerm(), nil
	}
}

// Entries returns the entries in [lo, hi), up to maxSize bytes but at least one.
func (d *Disk) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	c := &d.seen
	if lo <= c.index {
		return nil, raft.ErrCompacted
	}
	if hi > c.last()+1 {
		return nil, raft.ErrUnavailable
	}
	var out []*pb.Entry
	size := uint64(0)
	for _, e := range c.entries[lo-c.index-1 : hi-c.index-1] {
		size += uint64(len(e.GetData())) + 16
		if len(out) > 0 && size > maxSize {
			break
		}
		out = append(out, e)
	}
	return out, nil
}

// Bytes returns a range of an entry's data.
func (d *Disk) Bytes(index uint64, offset, size int) ([]byte, error) {
	es, err := d.Entries(index, index+1, 0)
	if err != nil {
		return nil, err
	}
	data := es[0].GetData()
	if offset < 0 || size < 0 || offset+size > len(data) {
		return nil, fmt.Errorf("entry %d: %w", index, log.ErrBounds)
	}
	return data[offset : offset+size], nil
}
