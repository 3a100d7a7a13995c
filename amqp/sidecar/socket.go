package sidecar

import (
	"net"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/linger"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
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
	closer     linger.Closer
}

func (s *socket) Close() error { return s.closer.Close(s.Conn, s.Conn) }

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

// nextFrame returns the next frame of a handshake, other than a heartbeat. The frame is valid until the next read.
func (s *socket) nextFrame(silence time.Duration) (*frames.Frame, error) {
	f := new(frames.Frame)
	for end := time.Now().Add(max(handshakeTimeout, silence)); ; {
		complete, err := f.Parse(s.unread(), handshakeFrameBytes)
		if err == nil && !complete {
			err = s.fill(max(min(silence, time.Until(end)), 1))
		}
		s.consume(len(f.Raw))
		if err != nil || (complete && f.Type != wire.FrameHeartbeat) {
			return f, err
		}
	}
}

// put writes frames of a handshake or of a close.
func (s *socket) put(b []byte) error {
	_ = s.SetWriteDeadline(time.Now().Add(state.CloseTimeout)) // the write reports a closed socket
	defer s.SetWriteDeadline(time.Time{})                      //nolint:errcheck // likewise
	_, err := s.Write(b)
	return err
}

// isLocal reports whether a peer is on this host, as a node would judge it.
func isLocal(peer net.Addr) bool {
	tcp, ok := peer.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}
