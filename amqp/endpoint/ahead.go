package endpoint

import (
	"bytes"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// aheadAfter is the wait from which ReadAhead reads. Most waits are shorter, and need no goroutine.
const aheadAfter = 10 * time.Millisecond

// ahead is the input that ReadAhead has taken from a socket.
type ahead struct {
	chunks   net.Buffers
	bytes    int
	buffered *atomic.Int64
}

// ReadAhead moves the client's input into memory until stop is called, or until that holds limit bytes. buffered counts
// them. The reading goroutine calls it before a long wait: a client that exits would lose the input that its socket
// has yet to send.
func (c *Conn) ReadAhead(buffered *atomic.Int64, limit func() int) (stop func()) {
	if c.in.ahead == nil {
		c.in.ahead = &ahead{buffered: buffered}
	}
	stopped, done := false, make(chan struct{}) // c.mu guards stopped
	continues := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		_ = c.nc.SetReadDeadline(time.Time{}) // the read reports a closed socket
		return !stopped
	}
	timer := time.AfterFunc(aheadAfter, func() {
		defer close(done)
		defer c.contain()
		for c.in.ahead.bytes < limit() && continues() && c.in.ahead.fill(c.nc) {
		}
	})
	return func() {
		if timer.Stop() {
			return
		}
		c.mu.Lock()
		stopped = true
		c.interrupt()
		c.mu.Unlock()
		<-done
	}
}

// fill reads once, and reports whether the socket is still open. The reading goroutine meets its end again.
func (a *ahead) fill(from net.Conn) bool {
	buf := borrow(readBytesMin)
	defer giveBack(buf)
	n, err := from.Read(*buf)
	if n > 0 {
		a.chunks = append(a.chunks, bytes.Clone((*buf)[:n]))
		a.count(n)
	}
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded) // Conn.interrupt sets a deadline
}

func (a *ahead) count(n int) {
	a.bytes += n
	a.buffered.Add(int64(n))
}

// take moves the oldest input into b.
func (a *ahead) take(b []byte) int {
	n, _ := a.chunks.Read(b) // the end of the chunks is not that of the input
	a.count(-n)
	return n
}

// dropAhead frees the input that was read ahead.
func (s *socket) dropAhead() {
	if s.ahead != nil {
		s.ahead.count(-s.ahead.bytes)
		s.ahead = nil
	}
}
