package streams

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/discard"
)

// A snapshot for another cluster or for a backup includes the messages of streams. Whole exports
// them, and Take imports them.

// ErrLacking means that this node must first fetch missing messages from other nodes.
var ErrLacking = errors.New("this node is still fetching messages of a stream from other nodes")

// partBytes is about how many bytes of a stream are exported for a snapshot at a time.
const partBytes = 4 << 20

// Whole calls visit with the blocks of a stream's messages from <= offset < to; begins marks the
// start of a file. It skips messages that are deleted meanwhile, or that no node has. It returns
// visit's error, ErrLacking, or a read error.
func (s *Set) Whole(id, from, to uint64, visit func(blocks []byte, begins bool) error) error {
	x := s.find(id)
	if x == nil {
		return nil // the stream was deleted
	}
	x.mu.Lock()
	files := make([][2]uint64, 0, len(x.files))
	for _, f := range x.files {
		if f.first < to && from < f.next {
			files = append(files, [2]uint64{max(f.first, from), min(f.next, to)})
		}
	}
	missing := slices.ContainsFunc(x.gaps, func(l gap) bool { return l.from < to && from < l.to && !l.lost })
	x.mu.Unlock()
	if missing {
		return fmt.Errorf("%w: %s", ErrLacking, x.dir)
	}
	next := from
	for _, f := range files {
		begins := true
		for next = max(next, f[0]); next < f[1]; {
			blocks, err := s.Copy(id, next, f[1], false, partBytes)
			if len(blocks) == 0 {
				if next, err = x.leaveOut(next, f[1], err); err != nil {
					return err
				}
				continue
			}
			if err := visit(blocks, begins); err != nil {
				return err
			}
			b, err := span(blocks)
			if err != nil {
				return err
			}
			next, begins = b.next, false
		}
	}
	return nil
}

// Bytes returns the total size of the stream files.
func (s *Set) Bytes() (sum uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.streams {
		x.mu.Lock()
		for _, f := range x.files {
			sum += uint64(f.bytes)
		}
		x.mu.Unlock()
	}
	return sum
}

// leaveOut returns the offset, at most end, at which an export continues after an unreadable
// message. It fails unless the message was deleted or no node has it.
func (x *Stream) leaveOut(offset, end uint64, err error) (next uint64, _ error) {
	x.mu.Lock()
	l := x.gapOf(offset)
	lost := l != nil && l.lost
	if lost {
		end = min(end, l.to)
	}
	there := l != nil || slices.ContainsFunc(x.files, func(f *file) bool { return f.first <= offset && offset < f.next })
	for _, f := range x.files {
		if f.first > offset {
			end = min(end, f.first)
		}
	}
	over := x.over
	x.mu.Unlock()
	switch {
	case over || lost || !there:
		return end, nil
	case err != nil && !errors.Is(err, ErrDamaged):
		return 0, err
	}
	return 0, errors.Join(fmt.Errorf("%w: message %d, in %s", ErrLacking, offset, x.dir), err, x.triggerRepair(offset))
}

// triggerRepair reads a damaged message, which causes it to be fetched from another node.
func (x *Stream) triggerRepair(offset uint64) error {
	if origin := x.set.origin; origin != nil {
		if x = origin.find(x.id); x == nil {
			return nil
		}
	}
	r := x.Read(offset, 0)
	_, err := r.Next(1)
	return errors.Join(err, r.Close())
}

// Take appends stream blocks from another node's snapshot, and syncs them. The next Collect reports
// their rows.
func (s *Set) Take(id uint64, blocks []byte, begins bool) error {
	b, err := span(blocks)
	if err != nil {
		return err
	}
	x := s.Stream(id)
	x.mu.Lock()
	var f *file
	if n := len(x.files); n > 0 {
		f = x.files[n-1]
	}
	if f != nil && b.first < f.next {
		x.mu.Unlock()
		return fmt.Errorf("%w: messages of a stream are out of order", ErrDamaged)
	}
	if begins || f == nil || f.next != b.first {
		f = b.file()
		x.files = append(x.files, f)
	}
	x.mu.Unlock()
	if f.bytes == 0 {
		if err := x.removeUnfinished(f); err != nil {
			return err
		}
	}
	return x.put(f, blocks, &b)
}

// Clear deletes all streams and their files, after an interrupted import of a snapshot. There must
// be no readers.
func (s *Set) Clear() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sideMu.Lock()
	defer s.sideMu.Unlock()
	var err error
	for id, x := range s.streams {
		for _, f := range x.files {
			err = errors.Join(err, x.removeUnfinished(f))
		}
		_ = discard.Remove(s.fs, x.dir, discard.Empty()) // it may have files that the import has not written
		delete(s.streams, id)
	}
	s.sideChanged = nil
	return err
}
