package log

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// slot locates an entry's data on disk, in 24 bytes without pointers. Segment 0 means that the
// entry is not written yet, and is only in the tail cache.
type slot struct {
	term    uint64
	segment uint32
	offset  uint32 // the data's offset in the segment
	size    uint32 // the data's size, with the entry's type in the two highest bits
	crc     uint32 // the data's checksum
}

func makeSlot(term uint64, t raftpb.EntryType, size int) slot {
	return slot{term: term, size: uint32(size) | uint32(t)<<30}
}

func (s slot) bytes() int                  { return int(s.size & dataBytesMax) }
func (s slot) entryType() raftpb.EntryType { return raftpb.EntryType(s.size >> 30) }

// index is the in-memory index of a group's log: a slot for each entry from base on, and a cache of
// the newest entries. Raft sees only the entries after truncated.
type index struct {
	truncated position // the last entry that Raft no longer needs; it never moves back
	restarted uint64   // the index of the last snapshot that has replaced the log, if this process has seen one
	// base is the index of slots[0]. After recovery it is at most truncated.index+1.
	base  uint64
	slots []slot // one for each entry from base to the log's last, without gaps
	spent int    // slots trimmed from the front of the backing array
	// tail caches the newest entries, without gaps. Unless it is empty, it ends with the log's last
	// entry.
	tail []*raftpb.Entry
}

func newIndex() index { return index{base: 1} }

func (x *index) last() uint64 { return x.base + uint64(len(x.slots)) - 1 }

func (x *index) lastPosition() position {
	if n := len(x.slots); n > 0 && x.last() > x.truncated.index {
		return position{x.last(), x.slots[n-1].term}
	}
	return x.truncated
}

// at returns the disk location of an entry that Raft still needs.
func (x *index) at(i uint64) (slot, error) {
	if i < x.base {
		return slot{}, raft.ErrCompacted
	}
	if i > x.last() {
		return slot{}, raft.ErrUnavailable
	}
	return x.slots[i-x.base], nil
}

// upTo returns the disk locations of the entries up to index last that are still indexed.
func (x *index) upTo(last uint64) []slot {
	end := min(last, x.last()) + 1
	if end <= x.base {
		return nil
	}
	return x.slots[:end-x.base]
}

func (x *index) term(i uint64) (uint64, error) {
	if i < x.truncated.index {
		return 0, raft.ErrCompacted
	}
	if i == x.truncated.index {
		return x.truncated.term, nil
	}
	s, err := x.at(i)
	if s.missing() && s.term == 0 {
		return 0, raft.ErrCompacted
	}
	return s.term, err
}

// entry returns an entry from the tail cache, or nil.
func (x *index) entry(i uint64) *raftpb.Entry {
	first := x.last() - uint64(len(x.tail)) + 1
	if i < first || i > x.last() {
		return nil
	}
	return x.tail[i-first]
}

// dropFrom removes the entries from index i on.
func (x *index) dropFrom(i uint64) {
	if i > x.last() {
		return
	}
	keep := uint64(0)
	if i > x.base {
		keep = i - x.base
	}
	gone := len(x.slots) - int(keep)
	x.slots = x.slots[:keep]
	if n := max(len(x.tail)-gone, 0); n < len(x.tail) {
		clear(x.tail[n:])
		x.tail = x.tail[:n]
	}
}

// reset empties the log; it begins after p.
func (x *index) reset(p position) {
	*x = index{truncated: p, restarted: x.restarted, base: p.index + 1}
}

// restart is reset for a snapshot, which may contradict the earlier entries.
func (x *index) restart(p position) {
	x.restarted = p.index
	x.reset(p)
}

// put stores the disk location of entry i, and drops those of later entries. If that leaves a gap,
// it drops the older ones too. Recovery checks at its end that the entries in such a gap were
// truncated.
func (x *index) put(i uint64, s slot) {
	x.dropFrom(i)
	if i != x.last()+1 {
		x.slots = nil
		x.tail = nil
		x.base = i
		x.spent = 0
	}
	x.slots = append(x.slots, s)
}

// truncate advances the truncation point, up to which Raft needs no entries.
func (x *index) truncate(p position) {
	if p.index <= x.truncated.index {
		return
	}
	if p.index > x.last() {
		x.reset(p)
		return
	}
	x.truncated = p
}

// trim forgets the entries that Raft no longer needs, in amortized constant time per entry.
func (x *index) trim() {
	keep := x.truncated.index + 1
	if keep <= x.base {
		return
	}
	n := int(min(keep-x.base, uint64(len(x.slots))))
	x.slots = x.slots[n:]
	x.base = keep
	x.spent += n
	x.dropTail(keep-1, true)
	if x.spent > len(x.slots)+1024 {
		x.slots = append(make([]slot, 0, len(x.slots)+len(x.slots)/4), x.slots...)
		x.spent = 0
	}
}

// dropTail evicts the entries up to index i from the tail cache. It keeps those that are not
// written yet, unless unwritten is true.
func (x *index) dropTail(i uint64, unwritten bool) {
	first := x.last() - uint64(len(x.tail)) + 1
	n := 0
	for n < len(x.tail) && first+uint64(n) <= i {
		if s, err := x.at(first + uint64(n)); !unwritten && err == nil && s.segment == 0 {
			break
		}
		n++
	}
	clear(x.tail[:n])
	x.tail = x.tail[n:]
}
