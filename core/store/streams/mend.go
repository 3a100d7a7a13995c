package streams

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// mend takes a damaged block out of a file, so that it is lacking, and fetched as all else. What
// lies behind it goes into a file of its own; where that is not to be found all of it is lacking.
func (x *Stream) mend(f *file, at int64, first uint64) error {
	x.set.mending.Lock()
	defer x.set.mending.Unlock()
	rest, copied, err := x.copyBehind(f, at, first)
	for err == nil && !x.cut(f, at, first, rest, copied.end) {
		err = copied.on(x, f) // it has grown meanwhile
	}
	err = errors.Join(err, copied.close(x.set.fs))
	if rest != nil && x.lost(rest) {
		_ = x.set.fs.Remove(x.path(rest))
	}
	return err
}

// behind is a copy of what lies behind a damage.
type behind struct {
	from, to vfs.File // nil where there is none
	end      int64    // in the file that it is from
	folders  []string
}

// copyBehind copies what a file has behind a damaged block; rest is nil where the next block is not
// to be found.
func (x *Stream) copyBehind(f *file, at int64, first uint64) (rest *file, c behind, err error) {
	x.mu.Lock()
	is := *f
	places := []int64{}
	for _, m := range f.marks {
		if m.at > at {
			places = append(places, m.at)
		}
	}
	there := slices.Contains(x.files, f) && f.next > first
	x.mu.Unlock()
	if !there {
		return nil, c, nil
	}
	if c.from, err = x.set.fs.Open(x.path(f)); err != nil {
		return nil, behind{}, nil //nolint:nilerr // it is gone: all of it is lacking
	}
	if h, ok := headAt(c.from, at, is.bytes); ok {
		places = append([]int64{at + headBytes + int64(h.length)}, places...)
	}
	for _, place := range places {
		h, ok := headAt(c.from, place, is.bytes)
		if !ok || h.first <= first || h.first >= is.next {
			continue
		}
		block := make([]byte, headBytes+int(h.length))
		if _, err := c.from.ReadAt(block, place); err != nil && !errors.Is(err, io.EOF) || !h.whole(block) {
			continue
		}
		rest = &file{first: h.first, since: h.stamp, bytes: place} // less than that, once all is copied
		c.end, c.folders = place, x.folders()
		if c.to, err = x.set.fs.Create(x.path(rest), category); err == nil {
			err = c.on(x, f)
		}
		return rest, c, err
	}
	return nil, c, nil
}

// headAt reads the head of a block that ends within a file.
func headAt(f vfs.File, at, end int64) (h head, ok bool) {
	var b [headBytes]byte
	if at+headBytes > end {
		return h, false
	}
	if _, err := f.ReadAt(b[:], at); err != nil && !errors.Is(err, io.EOF) {
		return h, false
	}
	h, ok = readHead(b[:])
	return h, ok && h.length <= lengthMax && at+headBytes+int64(h.length) <= end
}

// on copies what the file has by now.
func (c *behind) on(x *Stream, f *file) error {
	x.mu.Lock()
	end := f.bytes
	x.mu.Unlock()
	n, err := io.Copy(c.to, io.NewSectionReader(c.from, c.end, end-c.end))
	c.end += n
	return errors.Join(err, c.to.SyncData())
}

func (c *behind) close(fs vfs.FS) (err error) {
	if c.from != nil {
		err = c.from.Close()
	}
	if c.to != nil {
		err = errors.Join(err, c.to.Close(), syncFolders(fs, c.folders))
	}
	return err
}

// cut has a file end where it is damaged. rest is the file that has what lies behind, up to a place
// in the damaged one; false says that this has more by now.
func (x *Stream) cut(f *file, at int64, first uint64, rest *file, copied int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.Index(x.files, f)
	if i < 0 || f.next <= first {
		return true // it has gone, or was cut before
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
	x.gaps = append(x.gaps, l)
	slices.SortFunc(x.gaps, func(a, b gap) int { return cmp.Compare(a.from, b.from) })
	if at == 0 {
		x.files = slices.Delete(x.files, i, i+1)
		x.rowless = append(x.rowless, f.first)
		_ = x.set.fs.Remove(x.path(f)) // else what is fetched is written over it
	} else {
		left := *f
		left.marks = slices.DeleteFunc(slices.Clone(f.marks), func(m mark) bool { return m.at >= at })
		left.bytes = at
		left.next = l.from
		left.marked = min(f.marked, at)
		left.changed = true
		x.files[i] = &left
	}
	f.next = f.first // who is in it searches anew
	x.set.markSideChanged(x)
	return true
}
