package streams

import (
	"cmp"
	"errors"
	"io"
	"iter"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// repair removes a damaged block from a file, which leaves a gap to fetch from another node. The
// later blocks move to a new file. If their start cannot be found, they become part of the gap.
func (x *Stream) repair(f *file, at int64, first uint64, cause error) error {
	x.set.repairing.Lock()
	defer x.set.repairing.Unlock()
	x.set.damage.Found(x.dir, cause)
	rest, copied, err := x.copyTail(f, at, first)
	for err == nil && !x.truncate(f, at, first, rest, copied.end) {
		err = copied.catchUp(x, f) // the file has grown meanwhile
	}
	err = errors.Join(err, copied.close(x.set.fs))
	if rest != nil && x.lost(rest) {
		_ = x.removeUnfinished(rest)
	}
	return err
}

// tailCopy is a copy in progress of the blocks after a damaged one.
type tailCopy struct {
	from, to    vfs.File // nil if not open
	end         int64    // the position in the damaged file up to which it has been copied
	directories []string
	hasZeros    bool // the copy has zeros in place of a bad block
}

// copyTail copies the blocks after a damaged one to the new file rest, which is nil if no intact
// block is found.
func (x *Stream) copyTail(f *file, at int64, first uint64) (rest *file, c tailCopy, err error) {
	x.mu.Lock()
	is := *f
	there := slices.Contains(x.files, f) && f.next > first
	x.mu.Unlock()
	if !there {
		return nil, c, nil
	}
	switch c.from, err = x.set.fs.Open(x.path(f)); {
	case isGone(err):
		return nil, tailCopy{}, nil // the gap extends to the file's end
	case err != nil:
		return nil, tailCopy{}, err // the later blocks may be intact
	}
	for place, err := range placesAfter(c.from, at, is.bytes) {
		if err != nil {
			return nil, c, err
		}
		h, ok := headAt(c.from, place, is.bytes)
		if !ok || h.first <= first || h.first >= is.next {
			continue
		}
		block := make([]byte, headBytes+int(h.length))
		if _, err := readAt(c.from, block, place); (err != nil && !errors.Is(err, io.EOF)) || !h.whole(block) {
			continue
		}
		rest = &file{first: h.first, since: h.stamp, bytes: place} // truncate turns this position into the length
		if err := x.keepStray(rest); err != nil {
			return nil, c, err
		}
		c.end, c.directories = place, x.directories()
		if c.to, err = x.set.fs.Create(x.path(rest), category); err == nil {
			err = c.catchUp(x, f)
		}
		return rest, c, err
	}
	return nil, c, nil
}

// placesAfter yields the positions at which a block may follow a damaged one: first where its header says,
// and then wherever the bytes look like a header.
func placesAfter(f vfs.File, at, end int64) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		if h, ok := headAt(f, at, end); ok {
			if next := at + headBytes + int64(h.length); next == end || !yield(next, nil) {
				return
			}
		}
		buf := make([]byte, readBytes+headBytes-1)
		for from := at + 1; from < end; from += readBytes {
			n, err := readAt(f, buf, from)
			if err != nil && !errors.Is(err, io.EOF) {
				yield(0, err)
				return
			}
			for i := 0; i+headBytes <= n; i++ {
				if _, ok := readHead(buf[i:]); ok && !yield(from+int64(i), nil) {
					return
				}
			}
		}
	}
}

// readAt is f.ReadAt with zeros in place of the disk's bad blocks, which then fail their checksums.
func readAt(f io.ReaderAt, b []byte, offset int64) (int, error) {
	n, err := damage.ReadAt(f, b, offset)
	if errors.Is(err, damage.ErrBadBlock) {
		err = nil
	}
	return n, err
}

// isGone reports whether a file cannot be opened because it is missing, or has a bad block in its encryption's header.
func isGone(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, damage.ErrBadBlock)
}

// headAt reads the block header at a position. ok is false if it is invalid, or the block extends
// past end.
func headAt(f vfs.File, at, end int64) (h head, ok bool) {
	var b [headBytes]byte
	if at+headBytes > end {
		return h, false
	}
	if _, err := readAt(f, b[:], at); err != nil && !errors.Is(err, io.EOF) {
		return h, false
	}
	h, ok = readHead(b[:])
	return h, ok && h.length <= lengthMax && at+headBytes+int64(h.length) <= end
}

// ReadAt implements io.ReaderAt for the damaged file.
func (c *tailCopy) ReadAt(b []byte, offset int64) (int, error) {
	n, err := damage.ReadAt(c.from, b, offset)
	if errors.Is(err, damage.ErrBadBlock) {
		c.hasZeros = true
		return n, nil
	}
	return n, err
}

// catchUp copies up to the damaged file's current end, and syncs the copy.
func (c *tailCopy) catchUp(x *Stream, f *file) error {
	x.mu.Lock()
	end := f.bytes
	x.mu.Unlock()
	n, err := io.Copy(c.to, io.NewSectionReader(c, c.end, end-c.end))
	for c.end += n; err == nil && c.end < end; c.end += n { // a truncated file ends with another damaged block
		n = min(end-c.end, readBytes)
		_, err = c.to.Write(make([]byte, n))
	}
	if c.hasZeros { // the original must stay, because the disk may read that block again
		x.mu.Lock()
		x.recordAbsent(f, f.next)
		x.mu.Unlock()
	}
	return errors.Join(err, c.to.SyncData())
}

func (c *tailCopy) close(fs vfs.FS) (err error) {
	if c.from != nil {
		err = c.from.Close()
	}
	if c.to != nil {
		err = errors.Join(err, c.to.Close(), syncDirectories(fs, c.directories))
	}
	return err
}

// truncate ends f at the damaged block and records the gap. rest has the later blocks, up to the
// position copied in f. It does nothing and returns false if f has grown past that position.
func (x *Stream) truncate(f *file, at int64, first uint64, rest *file, copied int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.Index(x.files, f)
	if i < 0 || f.next <= first {
		return true // the file was already deleted or truncated
	}
	l := gap{from: max(first, f.first), to: f.next}
	if rest != nil {
		if copied != f.bytes {
			return false
		}
		rest.next = f.next
		rest.until = f.until
		rest.bytes = copied - rest.bytes
		rest.changed = true
		l.to = rest.first
		x.files = slices.Insert(x.files, i+1, rest)
	}
	x.recordAbsent(f, l.to)
	x.gaps = append(x.gaps, l)
	slices.SortFunc(x.gaps, func(a, b gap) int { return cmp.Compare(a.from, b.from) })
	if at == 0 {
		x.files = slices.Delete(x.files, i, i+1)
		x.rowless = append(x.rowless, f.first)
	} else {
		left := f.clone()
		left.cut(at)
		left.bytes = at
		left.next = l.from
		left.changed = true
		x.files[i] = left
	}
	f.next = f.first // makes the file's readers search for their position again
	x.set.markSideChanged(x)
	return true
}
