package streams

import (
	"errors"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/internal/discard"
)

// stray is a file without a row. Usually a crash has left it. But it is the only copy if the store is
// empty or too old, or if the stream lacks its messages.
type stray struct {
	stream  uint64
	path    string
	mayHave discard.Span
}

// removal is a file or directory to remove after a checkpoint.
type removal struct {
	path     string
	evidence discard.Evidence
	reusable bool // the stream may use the name again before then
}

// Advanced tells the set at which entry its group's state was loaded, and which one it has applied since.
// Files without a row stay until the state has advanced. Only the writer goroutine may call it.
func (s *Set) Advanced(loaded, applied uint64) { s.continued = discard.Continued(loaded, applied) }

func (s *Set) addStray(stream uint64, path string, mayHave discard.Span) {
	s.sideMu.Lock()
	defer s.sideMu.Unlock()
	s.strays = append(s.strays, stray{stream, path, mayHave})
}

// findStrays notes the files without a row in a stream's directory, and removes those that have no data.
func (s *Set) findStrays(id uint64, dir string) error {
	names, err := s.list(dir)
	if err != nil {
		return err
	}
	known := map[string]bool{}
	if x := s.streams[id]; x != nil {
		for _, f := range slices.Concat(x.files, x.absent) {
			known[x.path(f)] = true
		}
	}
	for _, name := range names {
		path := s.fs.PathJoin(dir, name)
		if known[path] {
			continue
		}
		if err := discard.Remove(s.fs, path, discard.Empty()); errors.Is(err, discard.ErrRefused) {
			digits, _, _ := strings.Cut(name, ".")
			first, _ := strconv.ParseUint(digits, 10, 64) // a file with another name may have any message
			s.addStray(id, path, discard.Span{From: first, To: math.MaxUint64})
		} else if err != nil {
			return err
		}
	}
	if s.streams[id] == nil {
		_ = discard.Remove(s.fs, dir, discard.Empty()) // otherwise it goes with its last file
	}
	return nil
}

// collectStrays returns the files without a row that the next checkpoint makes needless. It must precede the
// collection of rows, or it could rely on a fetched file that this checkpoint does not list.
func (s *Set) collectStrays() (gone []removal) {
	s.sideMu.Lock()
	strays := s.strays
	s.strays = nil
	s.sideMu.Unlock()
	for _, f := range strays {
		var missing []discard.Span
		if x := s.find(f.stream); x != nil {
			x.mu.Lock()
			missing = x.missing()
			x.mu.Unlock()
		}
		evidence := discard.Each(s.continued, discard.Replaced(f.mayHave, missing))
		if evidence.Check(s.fs, f.path) != nil {
			s.addStray(f.stream, f.path, f.mayHave)
			continue
		}
		gone = append(gone, removal{f.path, evidence, true}, removal{s.fs.PathDir(f.path), discard.Empty(), true})
	}
	return gone
}

// keepStray frees the name of a new file of fetched messages. A file of that name may have more messages
// than the other node will supply.
func (x *Stream) keepStray(f *file) error {
	kept, err := discard.Keep(x.set.fs, x.path(f))
	if kept != "" {
		x.set.addStray(x.id, kept, discard.Span{From: f.first, To: math.MaxUint64})
	}
	return err
}

// removeUnfinished removes what an earlier attempt has written of a file. The caller has its source: the
// log, a snapshot or another file.
func (x *Stream) removeUnfinished(f *file) error {
	if err := discard.Remove(x.set.fs, x.path(f), discard.Rewritten()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
