package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/damage"
)

const (
	readSpanBytes = 1 << 20 // adjacent entries are fetched in one read of up to this size
	readSpanGap   = 4 << 10
	entryOverhead = 24             // an entry's overhead in a Raft message, counted against the maxSize of Entries
	readAhead     = 7 * chunkBytes // extra bytes to fetch when an entry is read sequentially
)

// Bytes returns size bytes at offset in an entry's data, from memory, or from disk with their
// checksum verified. The slice shares the cache's memory: the caller must not change it, and should
// copy it to keep it for long. Safe from any goroutine.
//
// Errors: raft.ErrCompacted below the first entry kept, raft.ErrUnavailable above the last,
// ErrBounds, DamageError.
func (g *Group) Bytes(index uint64, offset, size int) ([]byte, error) {
	g.mu.Lock()
	s, err := g.index.at(index)
	if err != nil {
		g.mu.Unlock()
		return nil, err
	}
	if n := s.bytes(); offset < 0 || size < 0 || offset > n || size > n-offset {
		g.mu.Unlock()
		if s.missing() {
			return nil, g.check(index, s, false)
		}
		return nil, fmt.Errorf("log: group %d entry %d has %d bytes, cannot read %d at %d: %w", g.id, index, n, size, offset, ErrBounds)
	}
	if e := g.index.entry(index); e != nil {
		g.mu.Unlock()
		return e.Data[offset : offset+size : offset+size], nil
	}
	if data := g.verified.get(index, offset, size); data != nil || size == 0 {
		g.mu.Unlock()
		return data, nil
	}
	ahead := 0
	if g.verified.leadsTo(index, offset) {
		ahead = readAhead
	}
	g.mu.Unlock()

	data, from, err := g.readPiece(index, s, offset, size, ahead)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if now, err := g.index.at(index); err == nil && now == s {
		g.verified.put(index, from, data)
	}
	return data[offset-from : offset-from+size : offset-from+size], nil
}

// readPiece reads and verifies the chunks of an entry's data that cover size+ahead bytes at offset.
// It returns them, and their offset in the entry's data.
func (g *Group) readPiece(index uint64, s slot, offset, size, ahead int) (data []byte, from int, err error) {
	from = offset / chunkBytes * chunkBytes
	to := min((offset+size+ahead+chunkBytes-1)/chunkBytes*chunkBytes, s.bytes())
	data = make([]byte, to-from)
	if err := g.log.read(s.segment, int64(s.offset)+int64(from), data); err != nil {
		return nil, 0, err
	}
	n := chunksOf(s.bytes())
	if n == 0 {
		return data, from, g.check(index, s, checksum(data) == s.crc)
	}
	sums := make([]byte, 4*n)
	if err := g.log.read(s.segment, int64(s.offset)+int64(padded(s.bytes())), sums); err != nil {
		return nil, 0, err
	}
	ok := checksum(sums) == s.crc
	for at := 0; ok && at < len(data); at += chunkBytes {
		want := binary.LittleEndian.Uint32(sums[4*((from+at)/chunkBytes):])
		ok = checksum(data[at:min(at+chunkBytes, len(data))]) == want
	}
	return data, from, g.check(index, s, ok)
}

// check returns a DamageError for an entry unless ok, the result of its checksum comparison, is
// true.
func (g *Group) check(index uint64, s slot, ok bool) error {
	if ok {
		return nil
	}
	reason := fmt.Sprintf("the data of group %d entry %d has a wrong checksum", g.id, index)
	if s.missing() {
		reason = fmt.Sprintf("group %d entry %d is missing from this file or the one before it", g.id, index)
	}
	id := uint64(s.segment)
	return g.log.noteDamage(id, &DamageError{File: g.log.segmentPath(id), Offset: int64(s.offset), Reason: reason})
}

// Entries implements raft.Storage. Entries that are not in the tail cache are read from disk and
// verified.
func (g *Group) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	g.mu.Lock()
	if lo <= g.index.truncated.index {
		g.mu.Unlock()
		return nil, raft.ErrCompacted
	}
	if lo >= hi || hi > g.index.last()+1 {
		g.mu.Unlock()
		return nil, raft.ErrUnavailable
	}
	out, old := g.choose(lo, hi, maxSize)
	g.mu.Unlock()
	if err := g.readEntries(lo, old, out); err != nil {
		return nil, err
	}
	return out, nil
}

// choose returns as many entries from lo on as maxSize allows, and at least one. The first len(old)
// are not in memory: they are nil in out, and old has their disk locations. g.mu is held.
func (g *Group) choose(lo, hi, maxSize uint64) (out []*raftpb.Entry, old []slot) {
	total := uint64(0)
	for i := lo; i < hi; i++ {
		s := g.index.slots[i-g.index.base]
		total += uint64(s.bytes()) + entryOverhead
		if i > lo && total > maxSize {
			break
		}
		e := g.index.entry(i)
		if e == nil {
			old = append(old, s)
		}
		out = append(out, e)
	}
	return out, old
}

// readEntries reads the entries from lo on, whose disk locations are given, into out.
func (g *Group) readEntries(lo uint64, slots []slot, out []*raftpb.Entry) error {
	for i := 0; i < len(slots); {
		n := span(slots[i:])
		from := int64(slots[i].offset)
		last := slots[i+n-1]
		buf := make([]byte, int64(last.offset)+int64(last.bytes())-from)
		if err := g.log.read(slots[i].segment, from, buf); err != nil {
			return err
		}
		for ; n > 0; n, i = n-1, i+1 {
			s := slots[i]
			at := int64(s.offset) - from
			data := buf[at : at+int64(s.bytes()) : at+int64(s.bytes())]
			if err := g.check(lo+uint64(i), s, dataChecksum(data) == s.crc); err != nil {
				return err
			}
			out[i] = makeEntry(lo+uint64(i), s, data)
		}
	}
	return nil
}

// span counts how many of the entries, from the first on, lie so close together on disk that one
// read should fetch them.
func span(slots []slot) int {
	first := slots[0]
	end := int64(first.offset) + int64(first.bytes())
	for i, s := range slots[1:] {
		from := int64(s.offset)
		to := int64(s.offset) + int64(s.bytes())
		if s.segment != first.segment || from < end || from > end+readSpanGap || to-int64(first.offset) > readSpanBytes {
			return i + 1
		}
		end = to
	}
	return len(slots)
}

func makeEntry(i uint64, s slot, data []byte) *raftpb.Entry {
	if len(data) == 0 {
		data = nil // an empty entry was appended with nil data
	}
	t := s.entryType()
	return &raftpb.Entry{Index: new(i), Term: new(s.term), Type: &t, Data: data}
}

// Reads returns the number of reads from the log's files so far. It is safe from any goroutine.
func (l *Log) Reads() uint64 { return l.stats.reads.Load() }

// read fills b from a segment's file. It returns raft.ErrCompacted if the segment was dropped.
func (l *Log) read(id uint32, offset int64, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	s := l.segment(uint64(id))
	if s == nil {
		return raft.ErrCompacted
	}
	s.readers.RLock()
	for s.file == nil {
		s.readers.RUnlock()
		if err := l.reopen(s); err != nil {
			return err
		}
		s.readers.RLock()
	}
	l.stats.reads.Add(1)
	n, err := damage.ReadAt(s.file, b, offset)
	s.readers.RUnlock()
	if n == len(b) && !errors.Is(err, damage.ErrBadBlock) {
		return nil
	}
	if errors.Is(err, io.EOF) {
		return l.noteDamage(s.id, &DamageError{File: l.segmentPath(s.id), Offset: offset + int64(n), Reason: "the file ends too early"})
	}
	return l.noteDamage(s.id, fmt.Errorf("log: reading %s at %d: %w", l.segmentPath(s.id), offset, err))
}
