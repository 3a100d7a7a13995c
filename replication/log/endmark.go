package log

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A log that has lost its end looks like one that was never longer. So the name of an empty file
// says how far the log is known to be synced. A name cannot be torn, and needs no encryption.

const endMarkFormat = "%016d-%010d-%016x.end"

// syncedEnd is a place up to which the log is on disk.
type syncedEnd struct {
	segment uint64
	offset  int64
	digest  uint64 // the sum of the groups' digests at that place
}

func (e syncedEnd) name() string { return fmt.Sprintf(endMarkFormat, e.segment, e.offset, e.digest) }

func (e syncedEnd) before(o syncedEnd) bool {
	return e.segment < o.segment || (e.segment == o.segment && e.offset < o.offset)
}

func parseEndMark(name string) (e syncedEnd, ok bool) {
	_, err := fmt.Sscanf(name, endMarkFormat, &e.segment, &e.offset, &e.digest)
	return e, err == nil && name == e.name()
}

// noteSynced publishes the synced end for the next markEnd.
func (w *writer) noteSynced() {
	w.log.syncedMu.Lock()
	w.log.synced = syncedEnd{w.current.id, w.durable, w.digest}
	w.log.syncedMu.Unlock()
	if w.voted {
		w.voted = false
		w.log.wakeKeeper()
	}
}

// markEnd brings the mark up to date. An older mark is still true, so a failed rename is no error.
func (l *Log) markEnd() {
	l.syncedMu.Lock()
	end := l.synced
	l.syncedMu.Unlock()
	if l.o.Tolerance == nil || l.o.ReadOnly || end == l.marked || l.hasFailed() {
		return
	}
	if !l.moveMark(l.o.Dir, l.marked.name(), end.name()) {
		return
	}
	l.marked = end
	err := l.syncDir()
	if err == nil {
		err = l.markCompanions()
	}
	if err != nil {
		l.fail(err)
	}
}

// moveMark renames or creates an empty file, and reports whether that has succeeded.
func (l *Log) moveMark(dir, from, to string) bool {
	fs := l.o.FS
	err := fs.Rename(fs.PathJoin(dir, from), fs.PathJoin(dir, to))
	if errors.Is(err, os.ErrNotExist) {
		var f vfs.File
		if f, err = fs.Create(fs.PathJoin(dir, to), category); err == nil {
			f.Close() //nolint:errcheck // the file is empty
		}
	}
	return err == nil
}

// checkEnd returns a DamageError if the log ends before the place m.
func (l *Log) checkEnd(end, m syncedEnd) error {
	if end.before(m) {
		return &DamageError{File: l.segmentPath(m.segment), Offset: m.offset, Reason: "the log was synced up to there, but ends earlier"}
	}
	return nil
}

// digest is a hash of all that a replica has promised: its term, its vote and the end of its log.
func (s *groupState) digest() uint64 {
	const odd = 0x9e3779b97f4a7c15
	h := (((s.term*odd+s.vote)*odd+s.last.term)*odd + s.last.index) * odd
	return (h ^ h>>32) * (2*s.group + 1)
}

// replayedDigest returns the sum of the groups' digests, as recovered so far.
func (l *Log) replayedDigest() (sum uint64) {
	for _, g := range l.allGroups() {
		state := g.replayed()
		sum += state.digest()
	}
	return sum
}

// compareAtMark is called after each replayed record. If the groups have the state that the mark records,
// later records have superseded all those that the replay has missed.
func (l *Log) compareAtMark(s *scanner) {
	if l.missed != nil && s.header.id == l.marked.segment && s.offset == l.marked.offset && l.replayedDigest() == l.marked.digest {
		l.missed = nil
	}
}
