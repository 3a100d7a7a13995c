package simnet

import (
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// conn is one end of a connection.
type conn struct {
	host          *Host
	local, remote net.Addr
	in, out       *stream

	readDeadline, writeDeadline time.Time
	writing                     bool  // a Write is in progress, and others wait for their turn
	failure                     error // returned by every further call; net.ErrClosed after Close
}

// fail makes this end unusable.
func (c *conn) fail(cause error) {
	c.failure = cause
	delete(c.host.conns, c)
	delete(c.host.network.streams, c.in)
	if c.in.path.limited() && len(c.in.underWay) > 0 {
		c.host.network.requeue(c.in.path) // the dropped data needs no bandwidth
	}
	c.in.changed.notify()
	c.out.changed.notify()
}

func (c *conn) opError(op string, cause error) error {
	return &net.OpError{Op: op, Net: c.local.Network(), Source: c.local, Addr: c.remote, Err: cause}
}

func (c *conn) Read(b []byte) (int, error) { return c.read(b, len(b) > 0) }

// AwaitInput waits like Read, but leaves the input unread.
func (c *conn) AwaitInput() error {
	_, err := c.read(nil, true)
	return err
}

func (c *conn) read(b []byte, waits bool) (int, error) {
	n := c.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		now := replay.TrueNow()
		next := c.in.advance(now)
		switch {
		case c.failure != nil:
			return 0, c.opError("read", c.failure)
		case passed(c.readDeadline, now):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case c.in.arrived.Len() > 0 || !waits:
			count := copy(b, c.in.arrived.Next(len(b)))
			c.in.read += count
			c.in.room() // acknowledges the bytes, unless there is a cut
			if c.in.sender.writing {
				c.in.changed.notify()
			}
			return count, nil
		case c.in.end == io.EOF:
			return 0, io.EOF
		case c.in.end != nil:
			return 0, c.opError("read", c.in.end)
		}
		c.in.awaitArrival(earlier(next, c.readDeadline))
	}
}

func (c *conn) Write(b []byte) (written int, err error) {
	n := c.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for c.writing {
		n.wait(&c.out.changed, time.Time{}, nil)
	}
	for {
		now := replay.TrueNow()
		next := c.in.advance(now) // a reset from the peer arrives on the incoming stream
		switch {
		case c.failure != nil:
			return written, c.opError("write", c.failure)
		case passed(c.writeDeadline, now):
			return written, c.opError("write", os.ErrDeadlineExceeded)
		case c.out.refused || c.out.finished:
			return written, c.opError("write", syscall.EPIPE)
		}
		if count := min(len(b)-written, c.out.room()); count > 0 {
			c.out.send(segment{data: slices.Clone(b[written : written+count])})
			c.out.unacknowledged += count
			written += count
		}
		if written == len(b) {
			return written, nil
		}
		if !c.writing {
			c.writing = true
			defer c.endWriting()
		}
		n.wait(&c.out.changed, earlier(next, c.writeDeadline), nil)
	}
}

func (c *conn) endWriting() {
	c.writing = false
	c.out.changed.notify()
}

// CloseWrite ends this direction only, like the method of *net.TCPConn.
func (c *conn) CloseWrite() error {
	return c.change("close", func() {
		c.out.finished = true
		c.out.send(segment{end: io.EOF})
	})
}

// Close sends the written data and then the end of the stream. As in TCP, the peer gets a reset
// instead if this end has unread input.
func (c *conn) Close() error {
	return c.change("close", func() {
		if c.failure == nil {
			c.in.advance(replay.TrueNow())
			end := io.EOF
			if c.in.arrived.Len() > 0 {
				end = errReset
			}
			c.out.finish(end)
		}
		c.fail(net.ErrClosed)
	})
}

func (c *conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.change("set", func() {
		c.readDeadline = replay.TrueTime(t)
		if c.in.readers > 0 {
			c.in.changed.notify()
		}
	})
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.change("set", func() {
		c.writeDeadline = replay.TrueTime(t)
		if c.writing {
			c.out.changed.notify()
		}
	})
}

// change calls f under the network's mutex, unless the connection has been closed.
func (c *conn) change(op string, f func()) error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if c.failure == net.ErrClosed {
		return c.opError(op, net.ErrClosed)
	}
	f()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }
