package endpoint

import (
	"slices"
	"sync"
)

// Sizes of a socket's read buffer, which grows with the traffic.
const (
	readBytesMin = 8<<10 + 256
	readBytesMax = 128<<10 + 256
	// readBytesBulk is the size of the read buffer while a large body arrives.
	readBytesBulk = 4 * readBytesMax
	// smallReadsMax is how many small reads in a row make a big buffer small again.
	smallReadsMax = 16
)

// buffers pools unused read buffers by size. A connection returns its buffer while it waits with no
// unprocessed bytes, so idle connections have none and busy ones share a few.
var buffers [4]sync.Pool // the elements are *[]byte

var bufferSizes = [len(buffers)]int{readBytesMin, 4 * readBytesMin, readBytesMax, readBytesBulk}

func borrow(size int) *[]byte {
	if i := slices.Index(bufferSizes[:], size); i >= 0 {
		if b, ok := buffers[i].Get().(*[]byte); ok {
			return b
		}
	}
	b := make([]byte, size)
	return &b
}

func giveBack(b *[]byte) {
	if i := slices.Index(bufferSizes[:], len(*b)); i >= 0 {
		buffers[i].Put(b)
	}
}

// inbuf holds the bytes that were read from a socket and not yet processed.
type inbuf struct {
	buf        []byte
	from       *[]byte // the pool's pointer to buf; nil if there is no buffer
	size       int     // size of the current or next buffer; 0 for the smallest
	start, end int
	small      int  // consecutive reads that would have fitted into the smallest buffer
	brimful    bool // the last read was large and filled the buffer, so more data may be waiting
	bulk       bool // much of a big body is still to come
}

// room returns the free space for the next read. It is never empty after arrange.
func (b *inbuf) room() []byte {
	if b.from == nil {
		b.change(borrow(max(b.size, readBytesMin)))
	}
	return b.buf[b.end:]
}

// change returns the current buffer to the pool and installs next, which may be nil.
func (b *inbuf) change(next *[]byte) {
	if b.from != nil {
		giveBack(b.from)
	}
	b.from = next
	b.buf = nil
	if next != nil {
		b.buf, b.size = *next, len(*next)
	}
}

// idle releases the buffer if it is empty. It is called when the socket has no data.
func (b *inbuf) idle() {
	if b.from != nil && b.start == b.end {
		b.start = 0
		b.end = 0
		b.brimful = false
		b.change(nil)
	}
}

// octets returns the unprocessed bytes.
func (b *inbuf) octets() []byte { return b.buf[b.start:b.end] }

// filled records that a read has added n bytes.
func (b *inbuf) filled(n int) {
	b.end += n
	b.brimful = b.end == len(b.buf) && n > len(b.buf)/2
	b.small++
	if n > readBytesMin/2 {
		b.small = 0
	}
}

func (b *inbuf) taken(n int) { b.start += n }

// arrange makes room for the next read. It moves the unprocessed bytes to the front, or grows the
// buffer if the current frame or the incoming traffic does not fit. frame is the size of the
// current frame, or 0 if that is unknown, and frameMax is the maximum frame size.
func (b *inbuf) arrange(frame, frameMax int) {
	left := b.octets()
	if len(left) == 0 && !b.brimful {
		b.start = 0
		b.end = 0
		if b.small >= smallReadsMax && b.size > readBytesMin {
			b.change(nil)
			b.size = readBytesMin
		}
		return
	}
	if b.end < len(b.buf) && frame <= len(b.buf)-b.start {
		return
	}
	limit := max(readBytesMax, frameMax)
	if b.bulk && b.brimful && len(b.buf) == readBytesMax {
		limit = max(limit, readBytesBulk)
	}
	if (b.start >= len(b.buf)/2 && !b.brimful) || len(b.buf) >= limit {
		b.start, b.end = 0, copy(b.buf, left)
		return
	}
	next := borrow(min(4*len(b.buf), limit))
	b.start, b.end = 0, copy(*next, left)
	b.brimful = false
	b.change(next)
}
