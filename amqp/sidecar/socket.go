package sidecar

import (
	"iter"
	"net"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// A socket's read buffer follows its traffic, so an idle connection has only the smallest.
var (
	bufferSizes = [...]int{2 << 10, 16 << 10, 256 << 10}
	buffers     [len(bufferSizes)]sync.Pool // the elements are *[]byte
)

// socket is a connection with a read buffer. Reading belongs to one goroutine at a time.
type socket struct {
	net.Conn
	buf        *[]byte
	start, end int // the unread bytes
	expected   int // the room that the next read should have
}

func (s *socket) unread() []byte {
	if s.buf == nil {
		return nil
	}
	return (*s.buf)[s.start:s.end]
}

func (s *socket) consume(n int) { s.start += n }

// fill reads once, and invalidates earlier results of unread. A timeout of 0 means none.
func (s *socket) fill(timeout time.Duration) error {
	s.makeRoom()
	var deadline time.Time
	if timeout > 0 {
		deadline = time.Now().Add(timeout)
	}
	_ = s.SetReadDeadline(deadline) // the read reports a closed socket
	n, err := s.Read((*s.buf)[s.end:])
	s.end += n
	s.expected = s.end - s.start
	if n > 0 {
		return nil
	}
	return err
}

// makeRoom moves the unread bytes to the front of a buffer that is larger than the last read needed.
func (s *socket) makeRoom() {
	unread := s.unread()
	if len(unread) > 0 && s.start == 0 && s.end < len(*s.buf) {
		return
	}
	size := max(2*len(unread), bufferSizes[len(bufferSizes)-1])
	for _, pooled := range bufferSizes {
		if pooled > s.expected {
			size = pooled
			break
		}
	}
	old := s.buf
	if old == nil || len(*old) != size {
		s.buf = borrow(size)
	}
	s.start = 0
	s.end = copy(*s.buf, unread)
	for i, pooled := range bufferSizes {
		if old != nil && old != s.buf && len(*old) == pooled {
			buffers[i].Put(old)
		}
	}
}

// release frees the buffer of a socket that is no longer read here.
func (s *socket) release() {
	s.buf = nil
	s.start = 0
	s.end = 0
}

func borrow(size int) *[]byte {
	for i, pooled := range bufferSizes {
		if pooled != size {
			continue
		}
		if b, ok := buffers[i].Get().(*[]byte); ok {
			return b
		}
	}
	return new(make([]byte, size))
}

// frame is a frame with its encoding.
type frame struct {
	wire.Frame
	raw []byte
}

// id returns the id of a method, and 0 for any other frame.
func (f *frame) id() wire.ID {
	if f.Type != wire.FrameMethod {
		return 0
	}
	id, _, _ := wire.SplitMethod(f.Payload)
	return id
}

// method is id for a frame on channel 0, and returns 0 for any other.
func (f *frame) method() wire.ID {
	if f.Channel != 0 {
		return 0
	}
	return f.id()
}

// framesOf yields the complete frames at the start of b, with their positions. Each is valid until the next.
func framesOf(b []byte) iter.Seq2[int, *frame] {
	return func(yield func(int, *frame) bool) {
		var f frame
		for at := 0; ; at += len(f.raw) {
			if complete, _ := f.parse(b[at:], bufferBytes); !complete || !yield(at, &f) {
				return
			}
		}
	}
}

// decode reports whether the frame is a well-formed m on channel 0, and reads it.
func (f *frame) decode(m wire.Method) bool {
	return f.method() == m.ID() && m.Decode(f.Payload[4:]) == nil
}

// parse reads the frame at the start of b, and reports whether it is complete.
func (f *frame) parse(b []byte, payloadMax uint32) (bool, error) {
	n, err := wire.Parse(b, payloadMax, &f.Frame)
	f.raw = b[:n]
	return n > 0, err
}

// next returns the next frame of a handshake, other than a heartbeat. The frame is valid until the next read.
func (s *socket) next(silence time.Duration) (*frame, error) {
	f := new(frame)
	for end := time.Now().Add(max(handshakeTimeout, silence)); ; {
		complete, err := f.parse(s.unread(), handshakeFrameBytes)
		if err == nil && !complete {
			err = s.fill(max(min(silence, time.Until(end)), 1))
		}
		s.consume(len(f.raw))
		if err != nil || (complete && f.Type != wire.FrameHeartbeat) {
			return f, err
		}
	}
}

// put writes frames of a handshake or of a close.
func (s *socket) put(b []byte) error {
	_ = s.SetWriteDeadline(time.Now().Add(closeTimeout)) // the write reports a closed socket
	defer s.SetWriteDeadline(time.Time{})                //nolint:errcheck // likewise
	_, err := s.Write(b)
	return err
}

// isLocal reports whether a peer is on this host, as a node would judge it.
func isLocal(peer net.Addr) bool {
	tcp, ok := peer.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}
