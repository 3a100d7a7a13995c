package discard

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// Evidence shows that giving up a file loses nothing.
type Evidence struct {
	check func(fs vfs.FS, path string) error
}

// Check returns nil if the evidence holds for a file.
func (e Evidence) Check(fs vfs.FS, path string) error {
	if e.check == nil {
		e = fact(false, "nothing is known about it")
	}
	return e.check(fs, path)
}

// fact returns evidence that is refused with the given objection, unless it holds.
func fact(holds bool, objection string, args ...any) Evidence {
	return Evidence{func(_ vfs.FS, path string) error {
		if holds {
			return nil
		}
		return fmt.Errorf("%s is kept, because %w: %s", path, ErrRefused, fmt.Sprintf(objection, args...))
	}}
}

// Each holds if there is evidence for each part of a file, such as the entries of each group.
func Each(parts ...Evidence) Evidence {
	return Evidence{func(fs vfs.FS, path string) error {
		for _, e := range parts {
			if err := e.Check(fs, path); err != nil {
				return err
			}
		}
		return nil
	}}
}

// Temporary holds for a name that a file has only before or after it has data that counts.
func Temporary() Evidence {
	return Evidence{func(fs vfs.FS, path string) error {
		return fact(slices.Contains([]string{".spare", ".part"}, filepath.Ext(path)), "it is not a temporary file").Check(fs, path)
	}}
}

// Empty holds for a file without bytes, and for a directory without files.
func Empty() Evidence {
	return Evidence{func(fs vfs.FS, path string) error {
		info, err := fs.Stat(path)
		if err != nil {
			return err
		}
		empty := info.Size() == 0
		if info.IsDir() {
			names, err := fs.List(path)
			if err != nil {
				return err
			}
			empty = len(names) == 0
		}
		return fact(empty, "it is not empty").Check(fs, path)
	}}
}

// Consumed holds if a file's data ends at or before the position up to which the stored state needs none.
func Consumed(end, released uint64) Evidence {
	return fact(end <= released, "it ends at %d, and the data after %d is needed", end, released)
}

// Span is the positions From <= p < To: of entries, of stream messages or of segments.
type Span struct{ From, To uint64 }

// Overlaps reports whether two spans share a position.
func (s Span) Overlaps(o Span) bool { return max(s.From, o.From) < min(s.To, o.To) }

// Replaced holds if a file can have nothing that is needed and is missing from the other files.
func Replaced(mayHave Span, missing []Span) Evidence {
	invariant.Check(mayHave.From <= mayHave.To, "a file's span is reversed, and so overlaps nothing")
	return fact(!slices.ContainsFunc(missing, mayHave.Overlaps), "it may have some of the missing data %v", missing)
}

// Continued holds once a state has advanced from the entry at which it was loaded. Its log then supplies
// all that was written after that entry. A state that is empty or too old for its log never advances.
func Continued(loaded, applied uint64) Evidence {
	const bootstrap = 1 // an empty state applies this entry without any log
	return fact(applied > max(loaded, bootstrap), "the state has not advanced from entry %d", loaded)
}

// Copied holds if each file at or below a path has a copy of the same size at or below another.
func Copied(to string) Evidence {
	return Evidence{func(fs vfs.FS, path string) error {
		elsewhere := filepath.Clean(to) != filepath.Clean(path)
		invariant.Check(elsewhere, "a file is taken for its own copy")
		info, err := fs.Stat(path)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			other, err := fs.Stat(to)
			return fact(elsewhere && err == nil && other.Size() == info.Size(), "%s is no copy of it", to).Check(fs, path)
		}
		names, err := fs.List(path)
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := Copied(fs.PathJoin(to, name)).Check(fs, fs.PathJoin(path, name)); err != nil {
				return err
			}
		}
		return nil
	}}
}

// Answer is what another node has said about its copy of one group.
type Answer struct {
	Complete bool      // it has no damage and no gap
	Index    uint64    // it has the entries up to this one
	Asked    time.Time // when the question was sent
}

// answerLife is how long an Answer counts. The other copy may be given up too after it has answered.
const answerLife = time.Minute

// Answered holds if a complete copy with the entries up to index has just answered.
func Answered(index uint64, answers ...Answer) Evidence {
	for _, a := range answers {
		invariant.Check(time.Since(a.Asked) >= 0, "an answer is from the future, and so counts for too long")
	}
	return Evidence{func(fs vfs.FS, path string) error {
		counts := func(a Answer) bool { return a.Complete && a.Index >= index && time.Since(a.Asked) < answerLife }
		return fact(slices.ContainsFunc(answers, counts), "no complete copy with entry %d has just answered", index).Check(fs, path)
	}}
}

// Deleted is the caller's word that a command has deleted the file's owner, such as a stream. Nothing can
// check that here, so a test of the repository lists the callers.
func Deleted() Evidence { return Each() }

// Rewritten is the caller's word that it has the source from which the file was being written. A test of
// the repository lists these callers too.
func Rewritten() Evidence { return Each() }
