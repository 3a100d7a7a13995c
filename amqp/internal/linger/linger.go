package linger

import (
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	durationMax = 30 * time.Minute
	socketsMax  = 1000
	// inputBytesMax limits the input that is discarded while the client reads nothing. Only a reset tells such a client
	// that its publishes are lost.
	inputBytesMax = 64 << 10
	interval      = 50 * time.Millisecond
)

// sockets counts the lingering sockets of the process.
var sockets atomic.Int32

// Control calls f with the descriptor of a connection's socket, if it has one. It returns false if that socket is closed.
func Control(nc net.Conn, f func(fd int)) (open bool) {
	if secured, ok := nc.(*tls.Conn); ok {
		nc = secured.NetConn()
	}
	socket, ok := nc.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := socket.SyscallConn()
	return err == nil && raw.Control(func(fd uintptr) { f(int(fd)) }) == nil
}

// Unacknowledged returns the bytes of a connection's output that the other host does not have yet, unless its socket is
// closed. Outside Linux, and without a socket, that is 0.
func Unacknowledged(nc net.Conn) (bytes int, open bool) {
	open = Control(nc, func(fd int) { bytes = unacknowledgedBytes(fd) })
	return bytes, open
}

// Closer closes one connection.
type Closer struct {
	enabled    atomic.Bool
	closing    sync.Once
	progressed atomic.Int64 // Unix nanoseconds of the lingering socket's last progress, or 0
}

// Enable makes the socket linger, on Linux.
func (c *Closer) Enable() { c.enabled.Store(true) }

// Enabled reports whether Enable has been called.
func (c *Closer) Enabled() bool { return c.enabled.Load() }

// Close closes nc, whose socket is that of transport.
func (c *Closer) Close(nc, transport net.Conn) error {
	own := -1
	c.closing.Do(func() {
		if c.Enabled() && runtime.GOOS == "linux" {
			Control(transport, func(fd int) { own, _ = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0) })
		}
	})
	err := nc.Close()
	if own >= 0 {
		c.progressed.Store(time.Now().UnixNano())
		go c.linger(own)
	}
	return err
}

// unacknowledgedBytes returns the output that the client's host does not have yet.
func unacknowledgedBytes(fd int) int {
	n, _ := unix.IoctlGetInt(fd, unix.TIOCOUTQ)
	return n
}

// linger discards a socket's input until its output has arrived, and then closes it.
func (c *Closer) linger(fd int) {
	defer c.progressed.Store(0)
	defer unix.Close(fd) //nolint:errcheck // nothing is left to lose
	defer sockets.Add(-1)
	left := unacknowledgedBytes(fd)
	if sockets.Add(1) > socketsMax || left == 0 {
		return
	}
	_ = unix.Shutdown(fd, unix.SHUT_WR)
	input := make([]byte, 16<<10)
	discarded := 0
	for end := time.Now().Add(durationMax); left > 0 && discarded < inputBytesMax && time.Now().Before(end); time.Sleep(interval) {
		// After the end of the input no reset can come, and after a reset nothing is sent any more.
		n, err := unix.Read(fd, input)
		if n == 0 || (err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)) {
			return
		}
		discarded += max(n, 0)
		if now := unacknowledgedBytes(fd); now < left {
			left = now
			discarded = 0
			c.progressed.Store(time.Now().UnixNano())
		}
	}
}

// Wait returns when the socket is closed, when its client has read nothing for the timeout, or at the deadline.
func (c *Closer) Wait(timeout time.Duration, deadline time.Time) {
	for time.Now().Before(deadline) && time.Since(time.Unix(0, c.progressed.Load())) < timeout {
		time.Sleep(interval)
	}
}
