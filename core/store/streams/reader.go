package streams

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/damage"
)

// readBytes is how much a reader reads at once, unless a block is longer.
const readBytes = 256 << 10

// Reader reads a stream. Only one goroutine at a time may use it.
type Reader struct {
	stream *Stream
	next   uint64 // offset of the next message to consider
	since  int64  // messages before this timestamp are skipped; 0 skips none

	of   *file // the file being read, or nil
	f    vfs.File
	at   int64  // position of the next read in the file
	buf  []byte // the bytes of the last read
	rest []byte // the unparsed end of buf

	due uint64 // offset of the first message in rest

	block      []byte // the unread messages of the current block
	first      uint64 // offset of the first message in block
	stamp      int64
	blockAt    int64  // file position of the block being parsed
	blockFirst uint64 // offset of the first message of the block at blockAt
	list       []message.Numbered

	asked  bool // the reader has requested a fetch of missing messages
	silent bool // the reader never requests fetches or repairs
}

// Read returns a reader that starts at offset, and skips messages with a timestamp before since.
func (x *Stream) Read(offset uint64, since int64) *Reader {
	return &Reader{stream: x, next: offset, since: since}
}

// Await registers wake to be called when there may be new messages. It returns false instead if the
// caller should call Next now.
func (r *Reader) Await(wake func()) bool {
	x := r.stream
	x.mu.Lock()
	defer x.mu.Unlock()
	more := len(r.block) > 0 || (len(x.files) > 0 && x.files[len(x.files)-1].next > r.next)
	if l := x.gapOf(r.next); l != nil {
		more = l.lost
	}
	if x.over || more {
		return false
	}
	if x.waiting == nil {
		x.waiting = map[*Reader]func(){}
	}
	x.waiting[r] = wake
	return true
}

// Next returns up to limit messages, possibly fewer than are available, and none at the end of the
// stream. Their records are valid until the next call.
func (r *Reader) Next(limit int) ([]message.Numbered, error) {
	r.list = r.list[:0]
	for len(r.list) < limit {
		if len(r.block) == 0 {
			more, err := r.nextBlock(len(r.list) > 0)
			switch {
			case err != nil && len(r.list) > 0: // the next call meets the error again
				return r.list, nil
			case errors.Is(err, ErrDamaged):
				return nil, r.repair(err)
			case err != nil || !more:
				return r.list, err
			}
			continue
		}
		record, rest, ok := take(r.block)
		if !ok || len(record) == 0 {
			if len(r.list) > 0 {
				return r.list, nil
			}
			return nil, r.repair(r.damaged())
		}
		if r.block = rest; r.first >= r.next {
			r.list = append(r.list, message.Numbered{Offset: r.first, Record: record})
			r.next = r.first + 1
		}
		r.first++
	}
	return r.list, nil
}

// repair turns the damaged block into a gap to fetch from another node. It returns damage if this
// reader cannot request fetches.
func (r *Reader) repair(cause error) error {
	if r.stream.set.wanted == nil || r.silent {
		return cause
	}
	return r.removeBlock(cause)
}

func (r *Reader) removeBlock(cause error) error {
	err := r.stream.repair(r.of, r.blockAt, r.blockFirst, cause)
	r.block = nil
	r.rest = nil
	return errors.Join(err, r.leave())
}

func (r *Reader) damaged() error {
	return fmt.Errorf("%w: %s at %d", ErrDamaged, r.stream.path(r.of), r.blockAt)
}

// nextBlock advances to the next block, and returns false if there is none. With keep, it does not
// refill the buffer, which records already returned point into.
func (r *Reader) nextBlock(keep bool) (more bool, err error) {
	h, whole := head{}, false
	r.blockAt = r.at - int64(len(r.rest))
	r.blockFirst = r.due
	if len(r.rest) >= headBytes {
		h, whole = readHead(r.rest)
		if !whole || h.length > lengthMax {
			return false, r.damaged()
		}
		whole = len(r.rest) >= headBytes+int(h.length)
	}
	if !whole {
		if keep {
			return false, nil
		}
		return r.fill(headBytes + int(h.length))
	}
	block := r.rest[:headBytes+int(h.length)]
	if !h.whole(block) {
		return false, r.damaged()
	}
	r.rest = r.rest[len(block):]
	r.due = h.first + uint64(h.count)
	if end := r.due; h.stamp < r.since || end <= r.next {
		r.next = max(r.next, end)
		return true, nil
	}
	r.since = 0
	r.block = block[headBytes:]
	r.first = h.first
	r.stamp = h.stamp
	return true, nil
}

// fill refills the buffer with at least minimum bytes, starting at the next block.
func (r *Reader) fill(minimum int) (more bool, err error) {
	end, err := r.position()
	if err != nil || r.of == nil {
		return false, err
	}
	r.at -= int64(len(r.rest))
	r.rest = nil
	r.blockAt = r.at
	r.blockFirst = r.due
	left := end - r.at
	if left == 0 {
		return false, nil
	}
	if int64(minimum) > left {
		return false, r.damaged()
	}
	n := int(min(left, int64(max(readBytes, minimum))))
	if cap(r.buf) < n || cap(r.buf) > 2*max(readBytes, minimum) {
		r.buf = make([]byte, n)
	}
	r.buf = r.buf[:n]
	read, err := readAt(r.f, r.buf, r.at)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("%s: %w", r.stream.path(r.of), err)
	}
	clear(r.buf[read:]) // the end of a truncated file must not look like the blocks of the last read
	r.rest = r.buf
	r.at += int64(n)
	return true, nil
}

// position opens the file that has the next message, and returns its length. At the end of the
// stream it returns the reader's current position, and no file may be open.
func (r *Reader) position() (end int64, err error) {
	f, end, err := r.search()
	if f == nil || err != nil {
		return end, err
	}
	if err := r.leave(); err != nil {
		return 0, err
	}
	if r.f, err = r.stream.set.fs.Open(r.stream.path(f)); err != nil {
		if errors.Is(err, os.ErrNotExist) && r.stream.lost(f) {
			return r.position() // the file has just been deleted
		}
		if isGone(err) {
			r.of = f
			r.blockAt = 0
			r.blockFirst = f.first
			err = r.damaged()
		} else if damage.Classify(err) == damage.Denied {
			r.stream.set.damage.Report(r.stream.path(f), err)
		}
		r.f = nil
		return 0, err
	}
	r.next = max(r.next, f.first)
	r.of = f
	r.rest = nil
	r.asked = false
	from, err := r.seek(end)
	r.at = from.at
	r.due = from.offset
	return end, err
}

// lost reports whether the file no longer belongs to the stream.
func (x *Stream) lost(f *file) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return !slices.Contains(x.files, f)
}

// search returns the file that has the next message, or nil to stay in the current one, and the
// position at which its data ends.
func (r *Reader) search() (f *file, end int64, err error) {
	x := r.stream
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over {
		return nil, 0, message.ErrStreamOver
	}
	if !r.silent && r.next < x.from && len(x.files) > 0 && x.beginsTooEarly(x.files[0]) {
		r.next = x.from
	}
	if r.f != nil && r.next < r.of.next {
		return nil, r.of.bytes, nil // an open file stays readable after its deletion
	}
	end = r.at - int64(len(r.rest))
	for _, f := range x.files {
		if f.next <= r.next {
			continue
		}
		if l := x.gapBefore(r.next, f.first); l != nil {
			return nil, end, r.want(l)
		}
		if f.until >= r.since {
			return f, f.bytes, nil
		}
		r.next = f.next // skip a file whose messages are all too old
	}
	if l := x.gapBefore(r.next, math.MaxUint64); l != nil {
		err = r.want(l)
	}
	return nil, end, err
}

// want moves the reader to messages that are missing on this node, and requests them from other
// nodes. The caller holds the stream's lock.
func (r *Reader) want(l *gap) error {
	if r.silent {
		return nil
	}
	r.next = max(r.next, l.from)
	return r.stream.want(r, l)
}

// seek returns the position of a block at or shortly before the reader's next message. It extends
// the file's sparse index with the blocks that it scans.
func (r *Reader) seek(end int64) (mark, error) {
	x, f := r.stream, r.of
	x.mu.Lock()
	looked := file{marks: slices.Clone(f.marks), marked: f.marked}
	x.mu.Unlock()
	buf := make([]byte, 0, 64<<10)
	for at := looked.marked; looked.marked < end && !looked.passed(r.next); {
		if skip := looked.marked - at; skip+headBytes > int64(len(buf)) {
			at = looked.marked
			buf = buf[:min(int64(cap(buf)), end-at)]
			if _, err := readAt(r.f, buf, at); err != nil && !errors.Is(err, io.EOF) {
				return mark{}, fmt.Errorf("%s: %w", x.path(f), err)
			}
		}
		h, ok := head{}, false
		if b := buf[looked.marked-at:]; len(b) >= headBytes {
			h, ok = readHead(b)
		}
		if !ok || looked.marked+headBytes+int64(h.length) > end {
			break // the damage is reported when the block is read
		}
		looked.markAt(&h)
	}
	x.mu.Lock()
	if looked.marked > f.marked && looked.marked <= f.bytes {
		f.marks = looked.marks
		f.marked = looked.marked
	}
	x.mu.Unlock()
	return looked.before(r.next, f.first), nil
}

// passed reports whether the file's sparse index extends beyond offset.
func (f *file) passed(offset uint64) bool {
	return len(f.marks) > 0 && f.marks[len(f.marks)-1].offset > offset
}

// before returns the last indexed block that starts at or before offset, or else the file's first
// block.
func (f *file) before(offset, first uint64) mark {
	n, _ := slices.BinarySearchFunc(f.marks, offset+1, func(m mark, offset uint64) int { return cmp.Compare(m.offset, offset) })
	if n > 0 {
		return f.marks[n-1]
	}
	return mark{offset: first}
}

// Close ends the reader.
func (r *Reader) Close() error {
	r.stream.mu.Lock()
	delete(r.stream.waiting, r)
	r.stream.mu.Unlock()
	return r.leave()
}

// leave closes the reader's current file.
func (r *Reader) leave() (err error) {
	if r.f != nil {
		err = r.f.Close()
	}
	r.f = nil
	r.of = nil
	return err
}
