package streams

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

const (
	// scanBytes is how much is read at once to find the headers of small blocks. After a block of more than an eighth of
	// that, only the next header is read.
	scanBytes = 64 << 10
	// skipTests is about how many keys a reader looks up at once, while the stream's writer may wait for it.
	skipTests = 1 << 14
)

// seek returns the position of a block at or shortly before the reader's next message.
func (r *Reader) seek(end int64) (mark, error) {
	early := func(m *mark) bool { return m.offset <= r.next || m.stamp < r.since }
	if err := r.extendIndex(end, early); err != nil {
		return mark{}, err
	}
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	if i := r.of.last(early); i >= 0 {
		return r.of.marks[i], nil
	}
	return mark{offset: r.of.first}, nil
}

// extendIndex extends the index of the reader's file up to the position end, or until its last span is not early. It
// stops at damage, which is reported when that block is read.
func (r *Reader) extendIndex(end int64, early func(*mark) bool) error {
	x, f := r.stream, r.of
	x.mu.Lock()
	defer x.mu.Unlock()
	var buf []byte
	for size := int64(headBytes); f.marked < end && (len(f.marks) == 0 || early(&f.marks[len(f.marks)-1])); {
		at := f.marked
		x.mu.Unlock()
		buf = slices.Grow(buf[:0], int(size))[:min(size, end-at)]
		n, err := readAt(r.f, buf, at)
		x.mu.Lock()
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("%s: %w", x.path(f), err)
		}
		if n < headBytes {
			return nil
		}
		for f.marked >= at && f.marked+headBytes <= at+int64(n) { // another reader may have extended the index meanwhile
			h, ok := readHead(buf[f.marked-at:])
			if !ok || h.length > lengthMax || f.marked+headBytes+int64(h.length) > end {
				return nil
			}
			f.addHead(&h)
			if size = scanBytes; h.length > scanBytes/8 {
				size = headBytes
			}
		}
	}
	return nil
}

// Only lets the reader skip messages that have none of the keys, and returns it. Next then returns an entry with Skipped
// in their place. It can still return messages with other keys. With no keys, it skips nothing.
func (r *Reader) Only(keys []message.FilterKey) *Reader {
	r.keys = keys
	return r
}

// skip moves the reader past the spans that have none of its keys. If it has not moved, stop is the end of the span at
// its position, or 0 if the index does not reach that far.
func (r *Reader) skip(end int64) (moved bool, stop int64, err error) {
	early := func(m *mark) bool { return m.at <= r.at }
	if err := r.extendIndex(end, early); err != nil {
		return false, 0, err
	}
	f := r.of
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	i := f.last(early)
	if i < 0 || r.at >= f.marked {
		return false, 0, nil
	}
	for tests := 0; i < len(f.marks) && tests < skipTests; i++ {
		m := &f.marks[i]
		if m.keys == nil || slices.ContainsFunc(r.keys, m.keys.mayHave) {
			break
		}
		r.at = f.endOf(i)
		r.due = m.next
		moved = true
		tests += len(r.keys)
	}
	if !moved {
		return false, f.endOf(i), nil
	}
	if r.due > r.next {
		r.list = append(r.list, message.Numbered{Offset: r.due - 1, Skipped: r.due - r.next})
		r.next = r.due
	}
	return true, 0, nil
}

// learn records the keys of the blocks that were read at a position, if they are exactly a span whose keys are unknown.
func (r *Reader) learn(blocks []byte, at int64) {
	x, f := r.stream, r.of
	unknown := func() int {
		i := f.last(func(m *mark) bool { return m.at <= at })
		if i < 0 || f.marks[i].keys != nil || f.marks[i].at != at || f.endOf(i) != at+int64(len(blocks)) {
			return -1
		}
		return i
	}
	x.mu.Lock()
	i := unknown()
	x.mu.Unlock()
	if i < 0 {
		return
	}
	keys, next, ok := keysOf(blocks)
	x.mu.Lock()
	defer x.mu.Unlock()
	if ok && unknown() == i { // the span may have grown meanwhile
		f.setKeys(i, keys, &noKeys, next)
	}
}
