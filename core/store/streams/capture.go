package streams

import (
	"math"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/internal/discard"
)

// Capture is a set's messages at one moment. Their files stay on disk until Close, even if
// retention drops them, so that a snapshot has the same bytes each time that it is written.
type Capture struct{ view *Set }

// Capture returns the messages that have been flushed. Only the writer goroutine may call it.
func (s *Set) Capture() Capture {
	view := New(s.fs, s.dir, nil)
	view.origin = s
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, x := range s.streams {
		view.streams[id] = x.cloneInto(view)
	}
	s.captured = append(s.captured, view)
	return Capture{view}
}

func (x *Stream) cloneInto(view *Set) *Stream {
	x.mu.Lock()
	defer x.mu.Unlock()
	clone := &Stream{set: view, id: x.id, dir: x.dir, gaps: slices.Clone(x.gaps)}
	for _, f := range x.files {
		clone.files = append(clone.files, f.clone())
	}
	return clone
}

// Whole is Set.Whole for the captured messages. Safe from any goroutine.
func (c Capture) Whole(id, from, to uint64, visit func(blocks []byte, begins bool) error) error {
	return c.view.Whole(id, from, to, visit)
}

// Retained returns the size of the captured files that the set has dropped since.
func (c Capture) Retained() (bytes int64) {
	for id, x := range c.view.streams {
		live := c.view.origin.find(id)
		for _, captured := range x.files {
			if live.hasFile(captured.first) {
				break // retention drops the oldest files first
			}
			bytes += captured.bytes
		}
	}
	return bytes
}

// Close deletes the files that were kept only for c. Safe from any goroutine.
func (c Capture) Close() {
	s := c.view.origin
	s.mu.Lock()
	s.captured = slices.DeleteFunc(s.captured, func(view *Set) bool { return view == c.view })
	postponed := s.postponed
	s.postponed = nil
	s.mu.Unlock()
	for _, r := range postponed {
		if !s.postpone(r) {
			s.removeUnused(r)
		}
	}
}

// postpone reports whether a Capture needs a file or directory, and then leaves its removal to
// Capture.Close.
func (s *Set) postpone(r removal) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, first, isFile := s.parsePath(r.path)
	for _, view := range s.captured {
		if x := view.streams[id]; x != nil && (!isFile || x.hasFile(first)) {
			s.postponed = append(s.postponed, r)
			return true
		}
	}
	return false
}

// removeUnused removes a file or directory, unless its name is in use again: a replica that was
// discarded may have returned, and fetched the same messages.
func (s *Set) removeUnused(r removal) {
	id, first, isFile := s.parsePath(r.path)
	if !s.repairing.TryLock() { // a repair may be writing a file of that name, which the stream does not list yet
		if isFile {
			s.addStray(id, r.path, discard.Span{To: math.MaxUint64})
		}
		return
	}
	defer s.repairing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.streams[id]; x != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		if !isFile || slices.ContainsFunc(x.files, startsAt(first)) || slices.ContainsFunc(x.absent, startsAt(first)) {
			return
		}
	}
	_ = discard.Remove(s.fs, r.path, r.evidence) // the next start finds a file without a row
}

// parsePath returns the stream of a path that this set has made, and the first offset of a file.
func (s *Set) parsePath(path string) (id, first uint64, isFile bool) {
	const directoryNameBytes = 16
	name := s.fs.PathBase(path)
	isFile = len(name) != directoryNameBytes
	if isFile {
		var err error
		if first, err = strconv.ParseUint(name, 10, 64); err != nil {
			first = math.MaxUint64 // no file in use has such a name
		}
		name = s.fs.PathBase(s.fs.PathDir(path))
	}
	id, _ = strconv.ParseUint(name, 16, 64)
	return id, first, isFile
}

// hasFile reports whether a file starts at an offset. A nil stream has no files.
func (x *Stream) hasFile(first uint64) bool {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.ContainsFunc(x.files, startsAt(first))
}

func startsAt(offset uint64) func(*file) bool {
	return func(f *file) bool { return f.first == offset }
}
