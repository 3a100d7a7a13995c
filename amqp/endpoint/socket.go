package endpoint

import (
	"io"
	"net"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/amqp/listener"
)

// socket reads from a client. On plain TCP it holds no buffer while it waits for data, because most
// connections are idle. TLS needs a buffer during the wait.
type socket struct {
	net.Conn
	inbuf
	raw  syscall.RawConn // nil: not a bare TCP connection
	try  func(fd uintptr) bool
	n    int
	fail error

	ahead *ahead // nil, or the input that precedes the socket's
}

func (s *socket) open(nc net.Conn) {
	s.Conn = nc
	if proxied, ok := nc.(*listener.ProxiedTCP); ok {
		nc = proxied.TCPConn
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			s.raw = raw
			s.try = s.attempt
		}
	}
}

// markable reports whether the socket may have a low-water mark. TLS buffers bytes that the socket
// does not know of, and the mark's effect on the poller has been verified on Linux only.
func (s *socket) markable() bool { return s.raw != nil && runtime.GOOS == "linux" }

// setLowWater sets SO_RCVLOWAT. If that fails, the reader is woken for every write.
func (s *socket) setLowWater(bytes int) {
	_ = s.raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, bytes)
	})
}

// receive waits for data and appends it to the buffer.
func (s *socket) receive() (int, error) {
	if s.ahead != nil && s.ahead.bytes > 0 {
		n := s.ahead.take(s.room())
		s.filled(n)
		return n, nil
	}
	s.dropAhead()
	if s.raw == nil {
		n, err := s.Read(s.room())
		s.filled(n)
		return n, err
	}
	if err := s.raw.Read(s.try); err != nil {
		return 0, err
	}
	switch {
	case s.fail != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: os.NewSyscallError("read", s.fail)}
	case s.n == 0:
		return 0, io.EOF
	}
	s.filled(s.n)
	return s.n, nil
}

// attempt does a non-blocking read, and returns false if no data is available.
func (s *socket) attempt(fd uintptr) bool {
	for s.fail = unix.EINTR; s.fail == unix.EINTR; {
		s.n, s.fail = unix.Read(int(fd), s.room())
	}
	if s.fail == unix.EAGAIN {
		s.idle()
		return false
	}
	return true
}
