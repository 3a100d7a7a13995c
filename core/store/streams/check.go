package streams

import (
	"cmp"
	"errors"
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
// with the size of each block, and stops at that function's error. Otherwise it returns the first error that made it
// skip the rest of a file.
func (s *Set) Check(pace func(bytes int) error) (skipped error) {
	s.mu.Lock()
	all := slices.SortedFunc(maps.Values(s.streams), func(a, b *Stream) int { return cmp.Compare(a.id, b.id) })
	s.mu.Unlock()
	for _, x := range all {
		if err := x.check(pace, func(err error) { skipped = cmp.Or(skipped, err) }); err != nil {
			return err
		}
	}
	return skipped
}

func (x *Stream) check(pace func(bytes int) error, skipped func(error)) error {
	_, end := x.storedFrom(0)
	r := x.Read(0, 0)
	r.silent = true
	defer r.Close() //nolint:errcheck // it was only read
	for {
		// A file that retention has dropped is left at once, and a gap is skipped.
		if next, _ := x.storedFrom(r.next); next != r.next {
			r.skipTo(next)
		}
		if r.next >= end {
			return nil
		}
		former, offset := r.of, r.next
		more, err := r.checkBlock()
		if err == nil && r.of != nil && r.of != former {
			err = x.restoreHeader(r.of, pace)
		}
		if errors.Is(err, ErrDamaged) {
			more, err = true, r.removeBlock(err)
		}
		if err != nil {
			skipped(err)
			r.skipTo(x.endOfFile(offset))
			more = true
		}
		if err := pace(headBytes + len(r.block)); err != nil || !more {
			return err
		}
	}
}

func (r *Reader) skipTo(offset uint64) {
	_ = r.leave() // the file was only read
	r.rest = nil
	r.next = offset
}

// endOfFile returns the end of the first file that has the offset or a later one.
func (x *Stream) endOfFile(offset uint64) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if files := x.filesFrom(offset); len(files) > 0 {
		return files[0].next
	}
	return math.MaxUint64
}

// storedFrom returns the first offset from the given one on that a file has, and the end of the last file.
func (x *Stream) storedFrom(offset uint64) (next, end uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	files := x.filesFrom(offset)
	if len(files) == 0 {
		return math.MaxUint64, 0
	}
	return max(offset, files[0].first), files[len(files)-1].next
}

// filesFrom returns the files that have the offset or a later one. The caller holds x.mu.
func (x *Stream) filesFrom(offset uint64) []*file {
	return x.files[sort.Search(len(x.files), func(i int) bool { return x.files[i].next > offset }):]
}

// checkBlock verifies the next block, or refills the buffer.
func (r *Reader) checkBlock() (more bool, err error) {
	r.block = nil
	more, err = r.nextBlock(false)
	if hasEmptyMessage(r.block) {
		return false, r.damaged()
	}
	if r.block != nil {
		r.next = r.due
	}
	return more, err
}

// hasEmptyMessage reports whether a block's payload has a message that was unreadable when it was written.
func hasEmptyMessage(payload []byte) bool {
	for len(payload) > 0 {
		var record []byte
		if record, payload, _ = take(payload); len(record) == 0 {
			return true
		}
	}
	return false
}

// restoreHeader rewrites an encrypted file that only its open handles can still read.
func (x *Stream) restoreHeader(f *file, pace func(bytes int) error) error {
	cause := atrest.CheckHeader(x.set.fs, x.path(f))
	if !isGone(cause) && !errors.Is(cause, atrest.ErrHeader) {
		return cause
	}
	err := atrest.RestoreHeader(x.set.fs, x.path(f), func(bytes int64) error { return pace(int(bytes)) })
	if err == nil {
		x.set.damage.Fixed(x.path(f), cause)
	}
	return err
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

// Intact reads all files that Load has registered, and reports whether the streams have every message. It changes nothing.
// It fails if access to a file is denied, which is no damage.
func (s *Set) Intact() (bool, error) {
	for _, x := range s.streams {
		if len(x.gaps) > 0 {
			return false, nil
		}
		for _, f := range x.files {
			if x.readIntact(f.first, f.next).next < f.next {
				return false, x.checkAccess(f)
			}
		}
	}
	return true, nil
}

func (x *Stream) checkAccess(f *file) error {
	opened, err := x.set.fs.Open(x.path(f))
	if err == nil {
		return opened.Close()
	}
	if damage.Classify(err) == damage.Denied {
		return err
	}
	return nil
}
