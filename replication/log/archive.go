package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// An Archive forgets the places of the entries that it has located first, beyond this number.
	archiveSlotsKept = 1 << 20
	skimAheadBytes   = 32 << 10
	walkAheadBytes   = 512 << 10
)

// Archive reads a group's committed entries, including truncated ones whose segments have not been
// dropped. It belongs to one goroutine, and leaves the log's caches alone. Its memory does not grow
// with the log, because it reads the headers of a segment's records only when it needs an entry.
type Archive struct {
	g         *Group
	pace      func() error
	first     uint64
	truncated uint64
	parts     []Part    // of the truncated entries
	located   []located // the most recent last
	entry     []byte    // reused by Entry
	pieces    verifiedCache
}

// Part is the entries of a group that a segment holds, without those that a later segment has
// replaced.
type Part struct {
	Segment     SegmentInfo
	First, Last uint64
}

// located has the places of a Part's entries.
type located struct {
	first uint64
	slots []slot
}

// Archive returns a reader of the group's log. It calls pace before reading each record's header,
// and a read ends with that function's error. Entries that are truncated later cannot be read.
func (g *Group) Archive(pace func() error) (*Archive, error) {
	g.mu.Lock()
	a := &Archive{g: g, pace: pace, truncated: g.index.truncated.index}
	restarted := g.index.restarted
	g.mu.Unlock()
	a.parts = a.Parts()
	a.first = a.truncated + 1
	for _, p := range slices.Backward(a.parts) {
		if p.Last+1 >= a.first {
			a.first = min(a.first, p.First)
		}
	}
	a.first = max(a.first, restarted+1)
	return a, nil
}

// Parts returns the segments that have the group's entries at present, in order.
func (a *Archive) Parts() (parts []Part) {
	next := ^uint64(0)
	for _, s := range slices.Backward(a.g.log.Segments()) {
		for _, r := range s.Groups {
			if r.Group == a.g.id && r.First < next {
				parts = append(parts, Part{s, r.First, min(r.Last, next-1)})
				next = r.First
			}
		}
	}
	slices.Reverse(parts)
	return parts
}

// locate returns the place of a truncated entry.
func (a *Archive) locate(index uint64) (slot, error) {
	kept := 0
	for _, l := range slices.Backward(a.located) {
		if at := index - l.first; at < uint64(len(l.slots)) {
			return l.slots[at], nil
		}
		kept += len(l.slots)
	}
	for kept > archiveSlotsKept {
		kept -= len(a.located[0].slots)
		a.located = slices.Delete(a.located, 0, 1)
	}
	at, _ := slices.BinarySearchFunc(a.parts, index, func(p Part, index uint64) int { return cmp.Compare(p.Last, index) })
	if at == len(a.parts) {
		return slot{}, raft.ErrCompacted
	}
	l, err := a.scan(a.parts[at])
	if err != nil {
		return slot{}, err
	}
	if index-l.first >= uint64(len(l.slots)) {
		return slot{}, raft.ErrCompacted
	}
	a.located = append(a.located, l)
	return l.slots[index-l.first], nil
}

// scan finds the entries of a part.
func (a *Archive) scan(p Part) (l located, err error) {
	err = a.g.log.skim(p.Segment, skimAheadBytes, func(_ *scanner, r *record) error {
		switch {
		case r.group != a.g.id:
		case r.kind == KindSnapshot:
			l = located{}
		case r.kind == KindEntry && r.index <= p.Last:
			if r.index < l.first || r.index > l.first+uint64(len(l.slots)) {
				l.first = r.index
			}
			l.slots = append(l.slots[:r.index-l.first], r.slotIn(p.Segment.ID))
		}
		return a.pace()
	})
	return l, err
}

// skim visits the records of a segment without reading the data of entries.
func (l *Log) skim(info SegmentInfo, ahead int, visit func(*scanner, *record) error) (err error) {
	s, err := openScanner(l.o.FS, l.segmentPath(info.ID), info.ID)
	if err != nil {
		return err
	}
	s.file = &readingAhead{File: s.file, buf: make([]byte, 0, ahead), end: info.Bytes}
	s.skims = true
	var r record
	for err == nil && s.offset < info.Bytes {
		if r, err = s.next(); err == nil {
			err = visit(s, &r)
		}
	}
	return errors.Join(err, s.file.Close())
}

// Walk visits the data of all entries in a segment, of all groups and including replaced ones. The
// data is verified, and valid during the call. It ends with the first error of visit.
func (l *Log) Walk(info SegmentInfo, visit func(data []byte) error) error {
	return l.skim(info, walkAheadBytes, func(s *scanner, r *record) error {
		if r.kind != KindEntry || raftpb.EntryType(r.entryType) != raftpb.EntryNormal {
			return nil
		}
		data, err := s.file.(*readingAhead).view(r.offset, int(r.size))
		if err != nil {
			return fmt.Errorf("log: reading %s at %d: %w", s.path, r.offset, err)
		}
		if dataChecksum(data) != r.dataCRC {
			return &DamageError{File: s.path, Offset: r.offset, Reason: "the checksum of the record's data is wrong"}
		}
		return visit(data)
	})
}

// readingAhead is a file that is read in ascending order of offsets, with few system calls.
type readingAhead struct {
	vfs.File
	buf    []byte
	offset int64 // of buf
	end    int64 // nothing is read ahead beyond it
}

// view returns bytes of the file, which are valid until the next read.
func (f *readingAhead) view(offset int64, size int) ([]byte, error) {
	if offset < f.offset || offset+int64(size) > f.offset+int64(len(f.buf)) {
		want := max(size, int(min(int64(cap(f.buf)), f.end-offset)))
		f.buf = slices.Grow(f.buf[:0], want)
		n, err := f.File.ReadAt(f.buf[:want], offset)
		f.buf = f.buf[:n]
		f.offset = offset
		if n < size {
			return nil, err
		}
	}
	return f.buf[offset-f.offset:][:size], nil
}

// ReadAt implements io.ReaderAt.
func (f *readingAhead) ReadAt(b []byte, offset int64) (int, error) {
	data, err := f.view(offset, len(b))
	return copy(b, data), err
}

// First returns the index of the oldest entry.
func (a *Archive) First() uint64 { return a.first }

// find returns an entry's place on disk, and the entry itself if it is in memory.
func (a *Archive) find(index uint64) (slot, *raftpb.Entry, error) {
	if index < a.first {
		return slot{}, nil, raft.ErrCompacted
	}
	if index <= a.truncated {
		s, err := a.locate(index)
		return s, nil, err
	}
	a.g.mu.Lock()
	defer a.g.mu.Unlock()
	s, err := a.g.index.at(index)
	if err != nil {
		return s, nil, err
	}
	return s, a.g.index.entry(index), nil
}

// Entry returns an entry's data, which is valid until the next call. It is nil for a change of the
// members.
func (a *Archive) Entry(index uint64) ([]byte, error) {
	s, cached, err := a.find(index)
	switch {
	case err != nil || s.entryType() != raftpb.EntryNormal:
		return nil, err
	case cached != nil:
		return cached.Data, nil
	}
	a.entry = slices.Grow(a.entry[:0], s.bytes())[:s.bytes()]
	if err := a.g.log.read(s.segment, int64(s.offset), a.entry); err != nil {
		return nil, err
	}
	return a.entry, a.g.check(index, s, dataChecksum(a.entry) == s.crc)
}

// Bytes returns a part of an entry's data, like Group.Bytes.
func (a *Archive) Bytes(index uint64, offset, size int) ([]byte, error) {
	if data := a.pieces.get(index, offset, size); data != nil {
		return data, nil
	}
	s, cached, err := a.find(index)
	switch {
	case err != nil:
		return nil, err
	case offset+size > s.bytes():
		return nil, ErrBounds
	case cached != nil:
		return cached.Data[offset : offset+size], nil
	}
	data, from, err := a.g.readPiece(index, s, offset, size, 0)
	if err != nil {
		return nil, err
	}
	a.pieces.put(index, from, data)
	return data[offset-from : offset-from+size], nil
}

// FileBytes returns the disk space of a segment, including the preallocated part, or 0 if the
// segment was dropped.
func (l *Log) FileBytes(id uint64) int64 {
	s := l.segment(id)
	if s == nil {
		return 0
	}
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	return max(s.size, s.end)
}
