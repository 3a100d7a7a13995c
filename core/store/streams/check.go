package streams

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"sort"
	"strconv"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/damage"
)

// ReportTo sets the registry that learns of damaged files. Call it before Load.
func (s *Set) ReportTo(found *damage.Registry) { s.damage = found }

// Check reads all files. Damaged blocks become gaps, which are then fetched from other nodes. It calls pace
// with the size of each block, and returns only that function's error.
func (s *Set) Check(pace func(bytes int) error) error {
	s.mu.Lock()
	all := slices.SortedFunc(maps.Values(s.streams), func(a, b *Stream) int { return cmp.Compare(a.id, b.id) })
	s.mu.Unlock()
	for _, x := range all {
		if err := x.check(pace); err != nil {
			return err
		}
	}
	return nil
}

func (x *Stream) check(pace func(bytes int) error) error {
	_, end := x.storedFrom(0)
	r := x.Read(0, 0)
	r.silent = true
	defer r.Close() //nolint:errcheck // it was only read
	for {
		// A file that retention has dropped is left at once, and a gap is skipped.
		if next, _ := x.storedFrom(r.next); next != r.next {
			_ = r.leave()
			r.rest = nil
			r.next = next
		}
		if r.next >= end {
			return nil
		}
		former := r.of
		more, err := r.checkBlock()
		if err == nil && r.of != nil && r.of != former {
			err = r.checkHeader()
		}
		if errors.Is(err, ErrDamaged) {
			more = r.removeBlock(err) == nil
		}
		if err := pace(headBytes + len(r.block)); err != nil || !more {
			return err
		}
	}
}

// storedFrom returns the first offset from the given one on that a file has, and the end of the last file.
func (x *Stream) storedFrom(offset uint64) (next, end uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at := sort.Search(len(x.files), func(i int) bool { return x.files[i].next > offset })
	if at == len(x.files) {
		return math.MaxUint64, 0
	}
	return max(offset, x.files[at].first), x.files[len(x.files)-1].next
}

// checkBlock verifies the next block, or refills the buffer.
func (r *Reader) checkBlock() (more bool, err error) {
	r.block = nil
	more, err = r.nextBlock(false)
	for rest := r.block; len(rest) > 0; {
		var record []byte
		if record, rest, _ = take(rest); len(record) == 0 { // the message was unreadable when it was written
			return false, r.damaged()
		}
	}
	if r.block != nil {
		r.next = r.due
	}
	return more, err
}

// checkHeader finds an encrypted file that only its open handles can still read. It blames the first block, so that
// the repair copies the other blocks to a new file.
func (r *Reader) checkHeader() error {
	err := atrest.CheckHeader(r.stream.set.fs, r.stream.path(r.of))
	if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, atrest.ErrHeader) {
		return err
	}
	r.blockAt = 0
	r.blockFirst = r.of.first
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// Complete reports whether dir is the directory of one of the streams, and that has no gap.
func (s *Set) Complete(dir string) bool {
	id, err := strconv.ParseUint(s.fs.PathBase(dir), 16, 64)
	if err != nil || s.fs.PathDir(dir) != s.dir {
		return false
	}
	s.repairing.Lock()
	defer s.repairing.Unlock()
	return !slices.ContainsFunc(s.Missing(), func(l Lack) bool { return l.Stream == id })
}

// keepStart shortens the description of a truncated file to its complete blocks, and reports whether it has any.
func (x *Stream) keepStart(f *file, size int64) bool {
	from, err := x.set.fs.Open(x.path(f))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer from.Close()
	f.next = f.first
	f.bytes = 0
	f.changed = true
	for {
		h, ok := headAt(from, f.bytes, size)
		if !ok || h.first != f.next {
			return f.bytes > 0
		}
		f.next += uint64(h.count)
		f.bytes += headBytes + int64(h.length)
	}
}
