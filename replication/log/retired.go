package log

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/discard"
)

// A retired segment has only truncated entries, and is kept for an Archive. A log may have
// thousands, so Open does not read them, and their files are opened on demand.

const (
	retiredOpen = 4 // the number of retired segments whose files stay open
	// The file of a retired segment is truncated to its records if more than 1/wasteShare of it is unused.
	wasteShare = 16
)

// Retired describes a retired segment, for Options.Retired of a later Open.
type Retired struct {
	SegmentInfo
	Chain uint32 // the CRC of the last record, which distinguishes the segment from one of another log
}

// Retire declares that a sealed segment's entries are truncated, and frees the preallocated part of
// its file. The segment stays readable until it is dropped. After an error it is retired too, but
// may still have that part.
func (l *Log) Retire(id uint64) (r Retired, err error) {
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	s := l.segment(id)
	if s == nil {
		return r, fmt.Errorf("log: there is no segment %d", id)
	}
	l.segmentsMu.Lock()
	r = Retired{s.info(), s.chain}
	s.groups = r.Groups
	s.ranges = nil
	s.header = nil
	l.segmentsMu.Unlock()
	if s.retired.Swap(true) {
		return r, nil
	}
	if s.wasteful() || s.hasResidue() {
		return r, l.shrink(s)
	}
	l.noteOpen(s)
	return r, nil
}

// wasteful reports whether a restart, Seal or a new encryption key has ended a segment early. A segment
// that ended because a large entry did not fit is not worth a copy.
func (s *segment) wasteful() bool {
	if s.own && !s.leaving.Load() {
		return s.end < s.size/wasteShare
	}
	return s.size-s.end > s.size/wasteShare
}

// temporaryPath returns an unused name for a file that Open removes after a crash.
func (l *Log) temporaryPath() string {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	l.spareNext++
	return l.sparePath(l.spareNext)
}

// shrink replaces a segment's file by a copy of its records, and closes it. dropMu is held.
func (l *Log) shrink(s *segment) error {
	defer s.close()
	temporary := l.temporaryPath()
	f, err := l.o.FS.Create(temporary, category)
	if err == nil {
		_, err = io.CopyN(f, io.NewSectionReader(s.file, 0, s.end), s.end)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err == nil {
		err = discard.Replace(l.o.FS, l.segmentPath(s.id), temporary, s.end) // both files have the records, so the rename needs no sync
	}
	if err != nil {
		l.removeTemporary(temporary) //nolint:errcheck // err is the error to report
		return fmt.Errorf("log: freeing the unused part of segment %d: %w", s.id, err)
	}
	l.segmentsMu.Lock()
	defer l.segmentsMu.Unlock()
	s.size = s.end
	return nil
}

// close closes a retired segment's file, which is then not recycled. dropMu is held.
func (s *segment) close() {
	s.readers.Lock()
	defer s.readers.Unlock()
	if s.file != nil {
		evictFile(s.file)
		s.file.Close() //nolint:errcheck // the file was synced when the segment was sealed
	}
	s.file = nil
	s.own = false
}

// noteOpen records that a retired segment's file is open, and closes the one that has been open for
// longest if there are too many. dropMu is held.
func (l *Log) noteOpen(s *segment) {
	l.open = append(l.open, s)
	if len(l.open) > retiredOpen {
		l.open[0].close()
		l.open = slices.Delete(l.open, 0, 1)
	}
}

// reopen opens the file of a retired segment. It returns raft.ErrCompacted for any other.
func (l *Log) reopen(s *segment) (err error) {
	if !s.retired.Load() {
		return raft.ErrCompacted
	}
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	s.readers.Lock()
	closed := s.file == nil && s.retired.Load()
	if closed {
		s.file, err = l.o.FS.Open(l.segmentPath(s.id))
	}
	if err != nil {
		s.file = nil
	}
	s.readers.Unlock()
	if err != nil {
		return fmt.Errorf("log: opening segment %d: %w", s.id, err)
	}
	if closed {
		l.noteOpen(s)
	}
	return nil
}

// Delete is Drop for a retired segment whose disk space is needed, so that its file must not be
// kept for reuse.
func (l *Log) Delete(id uint64) error {
	l.dropMu.Lock()
	if s := l.segment(id); s != nil {
		s.own = false
	}
	l.dropMu.Unlock()
	return l.Drop(id)
}

// unreadSegment is a retired segment, with the evidence that its entries are truncated.
type unreadSegment struct {
	*segment
	consumed discard.Evidence
}

// unread returns, by id, the segments of Options.Retired that recovery need not read, because the
// newest segment's header lists them and proves that their entries are truncated. To recovery they
// are like dropped segments.
func (l *Log) unread(ids []uint64) (map[uint64]unreadSegment, error) {
	if len(ids) == 0 || len(l.o.Retired) == 0 {
		return nil, nil
	}
	last := ids[len(ids)-1]
	newest, err := openScanner(l.o.FS, l.segmentPath(last), last)
	if isDamage(err) && l.o.Tolerance != nil {
		return l.unread(ids[:len(ids)-1])
	}
	if err != nil {
		return nil, err
	}
	sealed := map[seal]bool{}
	for _, s := range newest.header.seals {
		sealed[s] = true
	}
	truncated := map[uint64]uint64{}
	for _, g := range newest.header.groups {
		truncated[g.group] = g.truncated.index
	}
	out := map[uint64]unreadSegment{}
	for _, r := range l.o.Retired {
		var parts []discard.Evidence
		for _, g := range r.Groups {
			parts = append(parts, discard.Consumed(g.Last, truncated[g.Group]))
		}
		consumed := discard.Each(parts...)
		if consumed.Check(l.o.FS, l.segmentPath(r.ID)) != nil || !sealed[seal{r.ID, r.Bytes, r.Chain}] {
			continue
		}
		if info, err := l.o.FS.Stat(l.segmentPath(r.ID)); err == nil {
			s := &segment{id: r.ID, groups: r.Groups, end: r.Bytes, chain: r.Chain, sealed: true, size: info.Size()}
			s.retired.Store(true)
			out[r.ID] = unreadSegment{s, consumed}
		}
	}
	return out, newest.file.Close()
}

// RemoveRetired deletes those retired segments of a log that Open would not read. No process may
// have the log open.
func RemoveRetired(fs vfs.FS, dir string, retired []Retired) error {
	found, err := list(fs, dir)
	if err != nil {
		return err
	}
	l := &Log{o: Options{FS: fs, Dir: dir, Retired: retired}}
	unread, err := l.unread(found.segments)
	for _, id := range found.segments {
		if s, ok := unread[id]; ok && err == nil {
			err = discard.Remove(fs, l.segmentPath(id), s.consumed)
		}
	}
	return err
}
