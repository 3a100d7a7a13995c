package streams

import (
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
	next   uint64              // offset of the next message to consider
	since  int64               // messages before this timestamp are skipped; 0 skips none
	keys   []message.FilterKey // see Only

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
	if err := r.passRemoved(); err != nil {
		return nil, err
	}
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

// passRemoved moves a reader past the messages that were removed since its last call. Its buffer and its open file would
// otherwise deliver them, also after an erasure.
func (r *Reader) passRemoved() error {
	r.stream.mu.Lock()
	from := r.stream.from
	r.stream.mu.Unlock()
	if r.silent || r.of == nil || r.next >= from {
		return nil
	}
	r.next, r.block, r.rest = from, nil, nil
	return r.leave()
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

// fill refills the buffer with at least minimum bytes, starting at the next block. A reader with keys may skip blocks
// instead.
func (r *Reader) fill(minimum int) (more bool, err error) {
	end, err := r.position()
	if err != nil || r.of == nil {
		return false, err
	}
	begun := r.rest // the start of the next block
	r.at -= int64(len(begun))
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
	wanted := int64(readBytes)
	// A skip before the start time is found would count as a start, and a reader that resumes there would get older messages.
	filters := len(r.keys) > 0 && r.since == 0
	if filters {
		moved, stop, err := r.skip(end)
		if moved || err != nil {
			return moved, err
		}
		if stop > 0 {
			wanted = stop - r.at
		}
	}
	n := int(min(left, max(wanted, int64(minimum))))
	if cap(r.buf) < n || cap(r.buf) > 2*max(readBytes, n) {
		r.buf = make([]byte, n)
	}
	r.buf = r.buf[:n]
	kept := copy(r.buf, begun)
	read, err := readAt(r.f, r.buf[kept:], r.at+int64(kept))
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("%s: %w", r.stream.path(r.of), err)
	}
	clear(r.buf[kept+read:]) // the end of a truncated file must not look like the blocks of the last read
	if filters {
		r.learn(r.buf, r.at)
	}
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
