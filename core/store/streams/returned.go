package streams

import (
	"cmp"
	"slices"
)

// While a file is away, a replay writes its last messages again, in other blocks and perhaps in other files. The rows
// then describe those files, and not the one that returns.

// measure corrects the recorded length of a file that has the recorded messages in other blocks.
func (x *Stream) measure(f *file, size int64) {
	if size == f.bytes {
		return
	}
	from, err := x.set.fs.Open(x.path(f))
	if err != nil {
		return
	}
	defer from.Close()
	if h, ok := headAt(from, f.bytes, size); ok && h.first == f.next {
		return // the usual state after a crash, which must not cost a read of the whole file
	}
	if found := x.readIntact(f.first, f.next); found.next == f.next && found.until == f.until && found.bytes != f.bytes {
		*f = *found
		x.change()
	}
}

// adoptAll takes back the messages of all absent files that can be read again.
func (x *Stream) adoptAll() {
	slices.SortFunc(x.absent, func(a, b *file) int { return cmp.Compare(a.first, b.first) })
	for _, f := range x.absent {
		x.adopt(f)
		x.adoptFromPrevious(f)
		x.change()
	}
}

// adoptFromPrevious takes an absent file's messages from the unrecorded end of the file before it.
func (x *Stream) adoptFromPrevious(absent *file) {
	i := slices.IndexFunc(x.files, func(f *file) bool { return f.next == absent.first })
	if i < 0 || slices.ContainsFunc(x.files, func(f *file) bool { return f.span().Overlaps(absent.span()) }) {
		return
	}
	longer := x.extendIntact(x.files[i].clone(), absent.next)
	// Messages with another timestamp come from entries that never became durable, and whose offsets were used again.
	if longer.next == absent.next && longer.until == absent.until {
		longer.changed = true
		x.files[i] = longer
	}
}
