package sidecar

import (
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
)

const (
	// lateWake is the lateness of a read's timeout from which the sidecar counts as having stood still.
	lateWake = 100 * time.Millisecond
	// directWriteTimeout is the longest that the node's reader waits for the application's socket.
	directWriteTimeout = 5 * time.Millisecond
	// autoAckSocketBytes limits the socket's buffer for automatically acknowledged messages, which a library discards
	// when it closes.
	autoAckSocketBytes = 256 << 10
)

// application is the socket of an application, or the pipe of a tunnel.
type application struct {
	socket
	s     *Sidecar
	local bool // it is on this host
}

func newApplication(s *Sidecar, nc net.Conn) *application {
	return &application{socket: socket{Conn: nc}, s: s, local: isLocal(nc.RemoteAddr())}
}

// role is what serves an application: at first the application itself, and then a conn, a frontEnd or a forwarder.
type role interface {
	// stop begins the close for Shutdown.
	stop()
}

// stop implements role for an application that is still in its handshake.
func (a *application) stop() { _ = a.Close() }

// serve gives the application the role that its protocol needs.
func (a *application) serve() {
	for len(a.unread()) < len(header091) {
		if a.fill(handshakeTimeout) != nil {
			return
		}
	}
	switch string(a.unread()[:len(header091)]) {
	case header091, header09:
		a.consume(len(header091))
		a.serveAMQP091()
	case v10.Header, v10.HeaderSASL:
		a.serveAMQP10()
	default:
		forwarder{a}.connect("its protocol is not AMQP", nil)
	}
}

func (a *application) serveAMQP091() {
	c := newApplicationConn(a)
	defer c.abortUnlessKept()
	if !a.s.assign(a, c) {
		return
	}
	stopAnswering := c.login.answerIfLate(c)
	o, err := c.find(c.ctx, time.Now(), c.handshake)
	answered := stopAnswering()
	if err != nil {
		if why := frames.Final(err); why != nil && why.ReplyCode != wire.ReplyConnectionForced {
			a.s.logins.remove(c.login)
		}
		c.login.refuse(err)
		return
	}
	if answered {
		o.last = nil
	}
	if o.resumed != nil {
		c.protect(a, o)
		return
	}
	forwarder{a}.run(o, c.login.vhost, nil)
}

// read passes the application's input to its session, until it disconnects or answers a close.
func (a *application) read(c *conn) {
	silence := 2 * c.login.peer().Heartbeat
	if a.s.o.LongJobs && a.local { // the kernel reports the end of a local process
		silence = 0
	}
	var err error
	for received := new(state.Received); err == nil && a.passInput(c, received); {
		err = a.awaitInput(c, silence)
	}
	_ = a.Close()
	c.pass(state.Left{Silent: isTimeout(err), Reset: errors.Is(err, syscall.ECONNRESET)})
}

// passInput passes on the read buffer, and waits until the session wants more. It reports false if it wants none.
func (a *application) passInput(c *conn, received *state.Received) (more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for held := true; held; {
		received.Bytes = a.unread()
		actions := c.session.Step(received, time.Now())
		received.Bytes = nil
		a.consume(actions.Taken)
		held = c.session.Input() == state.Held
		sends := actions.Do&state.Send != 0
		actions.Do &^= state.Send
		c.act(&actions)
		if sends {
			c.sendNow()
		}
		if actions.Do&state.Disconnect != 0 {
			return false
		}
		for c.session.Input().Stopped() {
			c.changed.Wait()
		}
	}
	return true
}

// awaitInput reads once. The application may be silent for the given time, or for ever if that is 0.
func (a *application) awaitInput(c *conn, silence time.Duration) error {
	stalled := false
	for timeout := silence; ; {
		began := time.Now()
		err := a.fill(timeout)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if time.Since(began) > timeout+lateWake && !stalled { // its heartbeats may be waiting in the socket
			stalled = true
			continue
		}
		c.mu.Lock()
		timeout = silence - c.session.Unserved(time.Now())
		c.mu.Unlock()
		if timeout <= 0 {
			return err
		}
	}
}

// writeNow writes as much as the socket takes at once. write meets any error but the timeout again.
func (a *application) writeNow(b []byte) int {
	_ = a.SetWriteDeadline(time.Now().Add(directWriteTimeout))
	n, _ := a.Write(b)
	return n
}

// write writes a session's output until none is left.
func (a *application) write(c *conn, output net.Buffers) {
	_ = a.SetWriteDeadline(time.Time{}) // the write reports a closed socket
	for more := true; more; {
		n, err := output.WriteTo(a.Conn)
		output, more = a.noteWritten(c, state.Written{Bytes: int(n), Failed: err != nil})
	}
}

func (a *application) noteWritten(c *conn, e state.Written) (next net.Buffers, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	actions := c.session.Step(e, time.Now())
	more = actions.Do&state.Write != 0
	actions.Do &^= state.Write
	c.act(&actions)
	return actions.Frames, more
}

// linger prepares the socket for automatically acknowledged messages.
func (a *application) linger() {
	a.closer.Enable()
	if tcp, ok := a.Conn.(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(autoAckSocketBytes) // fails only for a closed socket
	}
}

// isConnected reports whether an application that waits for the answer to its handshake is still there.
func (a *application) isConnected() bool {
	if len(a.unread()) > 2*handshakeFrameBytes {
		return true
	}
	err := a.fill(time.Millisecond)
	return err == nil || isTimeout(err)
}
