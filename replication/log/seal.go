package log

import (
	"errors"
	"io"
	"math"
	"slices"
)

// A dropped segment's bytes outlive it in a recycled file: first in the spare, and then behind the records of the
// next segment. Seal and Retire remove those bytes.

// Seal starts a new segment, unless the current one is unused, and returns the id of the one before the current.
// Once the segments up to that id are dropped, no file of the log has a byte that was written before the call.
// Their files are not recycled. Seal fails if the disk has no room for a new file.
func (l *Log) Seal() (last uint64, err error) {
	l.sealMu.Lock()
	defer l.sealMu.Unlock()
	before := l.recycleAfter.Swap(math.MaxUint64)
	defer func() { l.recycleAfter.Store(max(before, last)) }()
	if err := l.replaceSpares(func(s spare) bool { return s.recycled }); err != nil {
		return 0, err
	}
	// The writer may have taken a recycled spare that it has not named yet. After a flush it has.
	if err := l.flush(); err != nil {
		return 0, err
	}
	current, used := l.newest()
	if !used {
		return current.id - 1, nil
	}
	current.leaving.Store(true)
	l.enqueue(op{leave: true, wake: true})
	if err := l.flush(); err != nil {
		return 0, err
	}
	if next, _ := l.newest(); next == current {
		return 0, ErrFull
	}
	return current.id, nil
}

// newest returns the segment that is being written, and whether its file may have an entry's data.
func (l *Log) newest() (s *segment, used bool) {
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	s = l.segments[len(l.segments)-1]
	return s, s.recycled || len(s.ranges) > 0
}

// replaceSpares replaces the spare files if any is outdated. It creates the new file
// first, so that a spare remains if the disk is full.
func (l *Log) replaceSpares(outdated func(spare) bool) (err error) {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	if !slices.ContainsFunc(l.spares, outdated) {
		return nil
	}
	fresh, err := l.newSpare()
	if err != nil {
		return err
	}
	for _, s := range l.spares {
		err = errors.Join(err, l.removeTemporary(l.sparePath(s.number)), s.file.Close())
	}
	l.spares = []spare{fresh}
	return err
}

// hasResidue reports whether a sealed segment's file may have older data behind its records.
func (s *segment) hasResidue() bool {
	if s.own {
		return s.recycled && s.end < s.size
	}
	rest := make([]byte, max(s.size-s.end, 0))
	n, err := s.file.ReadAt(rest, s.end)
	return (err != nil && !errors.Is(err, io.EOF)) || slices.ContainsFunc(rest[:n], func(b byte) bool { return b != 0 })
}
