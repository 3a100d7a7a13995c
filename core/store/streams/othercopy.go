package streams

import (
	"errors"
	"math"
	"slices"
	"strings"
)

// anyStamp stands for the timestamp of a message that is confirmed by the file after its own.
const anyStamp = math.MinInt64

// FillFromCopy fills gaps from the directory of an earlier copy of the set, which need not exist. It needs no rows
// of that copy, and does not change it. It must not run together with Fill.
func (s *Set) FillFromCopy(dir string) error {
	done := map[uint64]bool{}
	for _, l := range s.Missing() {
		if done[l.Stream] {
			continue
		}
		done[l.Stream] = true
		x := s.Stream(l.Stream)
		if err := x.fillFromCopy(s.fs.PathJoin(dir, s.fs.PathBase(x.dir))); err != nil {
			return err
		}
	}
	return nil
}

// fillFromCopy goes backward, because a file that begins with a known message confirms the end of the one before it.
func (x *Stream) fillFromCopy(dir string) error {
	names, err := x.set.list(dir)
	if err != nil {
		return err
	}
	slices.Sort(names)
	w := x.set.Filler(x.set.Fill)
	var following head
	for _, name := range slices.Backward(names) {
		path := x.set.fs.PathJoin(dir, name)
		x.mu.Lock()
		known := x.knownStamps()
		x.mu.Unlock()
		if !strings.Contains(name, ".") { // a renamed file may have messages that others have replaced
			if following.matches(known) {
				known[following.first-1] = anyStamp
			}
			following = x.set.firstHead(path)
		}
		if err := errors.Join(w.searchFile(x.id, path, known), w.Flush()); err != nil {
			return err
		}
	}
	return nil
}

// firstHead returns the header of a file's first block, or zero unless that block is intact.
func (s *Set) firstHead(path string) head {
	f, err := s.fs.Open(path)
	if err != nil {
		return head{}
	}
	defer f.Close()
	if h, payload := blockAt(f, 0, math.MaxInt64); payload != nil {
		return h
	}
	return head{}
}
