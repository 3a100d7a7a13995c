package sidecar

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/internal/panics"
)

// forwardedSilence is how long a forwarded connection's node may send nothing before it is probed.
const forwardedSilence = 3 * time.Second

// forwarder copies the bytes of a connection that the sidecar cannot protect.
type forwarder struct{ app *application }

// stop implements role. The node must still get the input that the application has written.
func (f forwarder) stop() { _ = f.app.SetReadDeadline(time.Now().Add(retryPause)) }

func (forwarder) wish() wish { return wish{} }

func (forwarder) verdictOn(s situation, _ func() *frames.Closure) verdict {
	s.opening = true
	return decide(s)
}

func (f forwarder) isWaiting() bool { return f.app.isConnected() }

// connect forwards the connection to a node that serves, without a login. skip is as in run.
func (f forwarder) connect(reason string, skip func(node *socket) error) {
	s := f.app.s
	x := search{s: s, seeker: f, since: time.Now(), try: func(ctx context.Context, n *node) (*opening, error) {
		timeout := s.nodes.timeout(n)
		if err := s.nodes.probe(ctx, n, timeout); err != nil {
			return nil, err
		}
		l, err := s.connect(ctx, n, f.app.local, timeout)
		if err == nil {
			s.nodes.update(func() { l.deployment = n.deployment })
		}
		return &opening{link: l, unprotected: reason}, err
	}}
	if o, err := x.run(s.ctx); err == nil {
		f.run(o, "", skip)
	}
}

// run copies in both directions, until the node ends the connection. skip, unless it is nil, first discards some of the
// node's bytes.
func (f forwarder) run(o *opening, vhost string, skip func(node *socket) error) {
	defer o.close()
	s, app := f.app.s, f.app
	s.report.warn("forwarding a connection without protection from failovers", o.unprotected, "vhost", vhost)
	s.report.count(func(s *Stats) { s.Unprotected++ })
	defer s.report.count(func(s *Stats) { s.Unprotected-- })
	_ = app.SetDeadline(time.Time{}) // the copies report closed sockets
	_ = o.SetDeadline(time.Time{})
	if !s.assign(app, f) {
		return
	}
	var inputEnded atomic.Pointer[time.Time]
	go func() {
		defer panics.Recover(s.o.Logger, panics.Connection, o.close)
		if writeFirst(&o.socket, &app.socket, nil) {
			_, _ = io.Copy(o.Conn, app.Conn) // the peers learn of an error from their closed sockets
		}
		inputEnded.Store(new(time.Now()))
		if half, ok := o.Conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
			o.close()
		}
	}()
	if (skip != nil && skip(&o.socket) != nil) || !writeFirst(&app.socket, &o.socket, o.last) {
		return
	}
	for {
		_ = o.SetReadDeadline(time.Now().Add(forwardedSilence))
		n, err := io.Copy(app.Conn, o.Conn)
		if ended := inputEnded.Load(); !isTimeout(err) || (ended != nil && time.Since(*ended) >= state.CloseTimeout) {
			return
		}
		if n == 0 && s.nodes.isReplaced(o.node) {
			s.report.warn("closed an unprotected connection, so that it can reconnect", "its node does not answer, and another one does")
			return
		}
	}
}

// writeFirst writes some bytes and then a socket's buffered input to another socket, and reports whether that has worked.
func writeFirst(to, from *socket, first []byte) bool {
	if first = append(first, from.unread()...); len(first) == 0 {
		return true
	}
	_, err := to.Write(first)
	return err == nil
}

// isReplaced reports whether a node has stopped answering while another one serves. Without such a node, a close could
// only harm an application that would outlast the silence.
func (x *nodes) isReplaced(n *node) bool {
	if !x.isSilent(n) {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.probeAll(wish{})
	return x.best(wish{}) != nil
}
