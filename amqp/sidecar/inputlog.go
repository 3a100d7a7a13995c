package sidecar

import (
	"bytes"
	"iter"
	"net"
	"sort"
	"sync/atomic"
	"time"
)

// chunkOverhead is about the memory of a chunk beyond its frames.
const chunkOverhead = 64

// inputLog has the application's frames that a node may still need. An offset counts the bytes of all frames
// since the connection was opened, except heartbeats and the close.
type inputLog struct {
	chunks     []chunk
	first, end uint64 // the offsets that chunks covers
	methods    uint64 // the method frames before end
	published  uint64 // the end of the last content header or commit
	declared   uint64 // the end of the last declare or bind
	cancelled  uint64 // the end of the last cancel or channel.close that has had to wait for a node
	requested  uint64 // the end of the application's last frame; only the node's notes follow
	total      *atomic.Int64

	full    bool      // the application is not read
	freed   time.Time // when full last changed
	large   []largeMessage
	waiting reservation

	incomplete []incompleteMessage

	advance  int64     // a tunnel's reservation for a large message that its front end has yet to pass on
	advanced time.Time // when that was made
}

// chunk has whole frames, and never changes.
type chunk struct {
	offset  uint64
	methods uint64 // the method frames before offset
	frames  []byte
}

func (x *chunk) end() uint64 { return x.offset + uint64(len(x.frames)) }

// add appends a copy of frames.
func (l *inputLog) add(frames []byte, methods int) { l.keep(bytes.Clone(frames), methods) }

// keep is add without the copy.
func (l *inputLog) keep(frames []byte, methods int) {
	l.chunks = append(l.chunks, chunk{l.end, l.methods, frames})
	l.end += uint64(len(frames))
	l.methods += uint64(methods)
	l.total.Add(int64(len(frames) + chunkOverhead))
}

// after returns the chunks that end after an offset.
func (l *inputLog) after(offset uint64) []chunk {
	return l.chunks[sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].end() > offset }):]
}

// framesFrom yields the frames that begin at or after an offset, with their offsets.
func (l *inputLog) framesFrom(start uint64) iter.Seq2[uint64, *frame] {
	return func(yield func(uint64, *frame) bool) {
		for _, x := range l.after(start) {
			for at, f := range framesOf(x.frames) {
				if offset := x.offset + uint64(at); offset >= start && !yield(offset, f) {
					return
				}
			}
		}
	}
}

// methodsAfter returns an upper bound of the method frames after an offset.
func (l *inputLog) methodsAfter(offset uint64) uint64 {
	if rest := l.after(offset); len(rest) > 0 {
		return l.methods - rest[0].methods
	}
	return 0
}

// appendFrom appends the frames from an offset on, until it has about limit bytes, and returns their end.
func (l *inputLog) appendFrom(to net.Buffers, offset, limit uint64) (_ net.Buffers, end uint64) {
	end = offset
	for _, x := range l.after(offset) {
		if end-offset >= limit {
			break
		}
		to = append(to, x.frames[end-x.offset:])
		end = x.end()
	}
	return to, end
}

// dropBefore frees the chunks that end at or before an offset, and reports whether there were any.
func (l *inputLog) dropBefore(offset uint64) bool {
	n := 0
	first := l.first
	for ; n < len(l.chunks) && l.chunks[n].end() <= offset; n++ {
		l.first = l.chunks[n].end()
	}
	l.total.Add(-int64(l.first-first) - int64(n*chunkOverhead))
	clear(l.chunks[:n])
	l.chunks = l.chunks[n:]
	if len(l.chunks) == 0 {
		l.chunks = nil
	}
	return n > 0
}
