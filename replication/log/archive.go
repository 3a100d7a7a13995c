package log

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Archive reads a group's committed entries, including truncated ones whose segments have not been
// dropped. It belongs to one goroutine, and leaves the log's caches alone.
type Archive struct {
	g      *Group
	first  uint64
	slots  []slot // of the truncated entries, from first on
	entry  []byte // reused by Entry
	pieces verifiedCache
}

// Archive finds the group's truncated entries by reading the headers of the records. It calls pace
// before each, and ends with that function's error. Entries that are truncated later cannot be
// read.
func (g *Group) Archive(pace func() error) (*Archive, error) {
	g.mu.Lock()
	truncated := g.index.truncated
	g.mu.Unlock()
	a := &Archive{g: g}
	segments := g.log.Segments()
	relevant := func(r GroupRange) bool { return r.Group == g.id && r.First <= truncated.index }
	for len(segments) > 0 && !slices.ContainsFunc(segments[len(segments)-1].Groups, relevant) {
		segments = segments[:len(segments)-1]
	}
	for _, s := range segments {
		if err := a.scan(s, truncated.index, pace); err != nil {
			return nil, err
		}
	}
	// The entries found belong to this log only if the last one has the index and term of the
	// truncation point. Otherwise a snapshot may have replaced them.
	if n := len(a.slots); n == 0 || a.first+uint64(n) != truncated.index+1 || a.slots[n-1].term != truncated.term {
		a.first = truncated.index + 1
		a.slots = nil
	}
	return a, nil
}

// scan adds the entries of a segment, up to the index last.
func (a *Archive) scan(info SegmentInfo, last uint64, pace func() error) (err error) {
	s, err := openScanner(a.g.log.o.FS, a.g.log.segmentPath(info.ID), info.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.file.Close()) }()
	for s.skims = true; s.offset < info.Bytes; {
		r, err := s.next()
		switch err = errors.Join(err, pace()); {
		case err != nil:
			return err
		case r.group != a.g.id:
		case r.kind == KindSnapshot:
			a.slots = nil
		case r.kind == KindEntry && r.index <= last:
			if r.index < a.first || r.index > a.first+uint64(len(a.slots)) {
				a.first = r.index
			}
			place := makeSlot(r.term, raftpb.EntryType(r.entryType), int(r.size))
			place.segment = uint32(info.ID)
			place.offset = uint32(r.offset)
			place.crc = r.dataCRC
			a.slots = append(a.slots[:r.index-a.first], place)
		}
	}
	return nil
}

// First returns the index of the oldest entry.
func (a *Archive) First() uint64 { return a.first }

// find returns an entry's place on disk, and the entry itself if it is in memory.
func (a *Archive) find(index uint64) (slot, *raftpb.Entry, error) {
	if index < a.first {
		return slot{}, nil, raft.ErrCompacted
	}
	if at := index - a.first; at < uint64(len(a.slots)) {
		return a.slots[at], nil, nil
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
