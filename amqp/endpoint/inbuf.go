package endpoint

import (
	"slices"
	"sync"
)

// Sizes of the buffer that a socket is read into. It grows with what comes.
const (
	readBytesMin = 8<<10 + 256
	readBytesMax = 128<<10 + 256
	// readBytesBulk is for the frames of a big body.
	readBytesBulk = 4 * readBytesMax
	// smallReadsMax is how many small reads in a row make a big buffer small again.
	smallReadsMax = 16
)

// buffers are those that no connection needs for now, by size. One that waits for its client and
// has nothing in hand gives its own back, so that an idle connection has none, and busy ones share
// few.
var buffers [4]sync.Pool // of *[]byte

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

// inbuf is what was read from a socket and not taken yet.
type inbuf struct {
	buf        []byte
	from       *[]byte // the same, as it was borrowed; nil while there is none
	size       int     // of that one, or of the next; 0 for the smallest
	start, end int
	small      int  // reads in a row that a small buffer would have held
	brimful    bool // the last read filled most of the buffer, to its end: more may wait
	bulk       bool // much of a big body is still to come
}

// room is where the next read goes. It is never empty behind arrange.
func (b *inbuf) room() []byte {
	if b.from == nil {
		b.change(borrow(max(b.size, readBytesMin)))
	}
	return b.buf[b.end:]
}

// change puts another buffer in place, nil for none.
func (b *inbuf) change(next *[]byte) {
	if b.from != nil {
		giveBack(b.from)
	}
	if b.from, b.buf = next, nil; next != nil {
		b.buf, b.size = *next, len(*next)
	}
}

// idle is called while nothing comes: without octets in hand there is no need for a buffer.
func (b *inbuf) idle() {
	if b.from != nil && b.start == b.end {
		b.start = 0
		b.end = 0
		b.brimful = false
		b.change(nil)
	}
}

// octets is what was read and not taken.
func (b *inbuf) octets() []byte { return b.buf[b.start:b.end] }

// filled says that a read has put n octets into the room.
func (b *inbuf) filled(n int) {
	b.end += n
	b.brimful = b.end == len(b.buf) && n > len(b.buf)/2
	if b.small++; n > readBytesMin/2 {
		b.small = 0
	}
}

func (b *inbuf) taken(n int) { b.start += n }

// arrange makes room: by moving what is left to the front, and by a bigger buffer when the frame at
// hand, or what comes at once, does not fit. frame is how many octets the frame at hand takes, 0
// while that is not known, and frameMax the most that one does.
func (b *inbuf) arrange(frame, frameMax int) {
	left := b.octets()
	if len(left) == 0 && !b.brimful {
		if b.start, b.end = 0, 0; b.small >= smallReadsMax && b.size > readBytesMin {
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
	if b.start >= len(b.buf)/2 && !b.brimful || len(b.buf) >= limit {
		b.start, b.end = 0, copy(b.buf, left)
		return
	}
	next := borrow(min(4*len(b.buf), limit))
	b.start, b.end = 0, copy(*next, left)
	b.brimful = false
	b.change(next)
}
