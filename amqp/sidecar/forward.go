package sidecar

import (
	"context"
	"io"
	"sync/atomic"
	"time"
)

// forwardedSilence is how long a forwarded connection's node may send nothing before it is probed.
const forwardedSilence = 3 * time.Second

// connectPlain connects to a serving node for a protocol that the sidecar does not know.
func (c *conn) connectPlain(ctx context.Context, n *node) (*opening, error) {
	timeout := c.s.nodes.timeout(n)
	if err := c.s.nodes.probe(ctx, n, timeout); err != nil {
		return nil, err
	}
	l, err := c.s.connect(ctx, n, c.local, timeout)
	if err == nil {
		c.s.nodes.update(func() { l.deployment = n.deployment })
	}
	return &opening{link: l, unprotected: "its protocol is not AMQP"}, err
}

// forward copies an unprotected connection's bytes in both directions, until the node ends it. skip, unless it
// is nil, first discards some of the node's.
func (c *conn) forward(o *opening, skip func(node *socket) error) {
	defer o.close()
	c.s.report.warn("forwarding a connection without protection from failovers", o.unprotected, "vhost", c.login.vhost)
	c.s.report.count(func(s *Stats) { s.Unprotected++ })
	defer c.s.report.count(func(s *Stats) { s.Unprotected-- })
	_ = c.app.SetDeadline(time.Time{}) // the copies report closed sockets
	_ = o.SetDeadline(time.Time{})
	c.mu.Lock()
	c.forwarded = true
	c.mu.Unlock()
	var inputEnded atomic.Pointer[time.Time]
	c.spawn(func() {
		if writeFirst(&o.socket, &c.app, nil) {
			_, _ = io.Copy(o.Conn, c.app.Conn) // the peers learn of an error from their closed sockets
		}
		inputEnded.Store(new(time.Now()))
		if half, ok := o.Conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
			o.close()
		}
	})
	if (skip != nil && skip(&o.socket) != nil) || !writeFirst(&c.app, &o.socket, o.last) {
		return
	}
	for {
		_ = o.SetReadDeadline(time.Now().Add(forwardedSilence))
		n, err := io.Copy(c.app.Conn, o.Conn)
		if ended := inputEnded.Load(); !isTimeout(err) || (ended != nil && time.Since(*ended) >= closeTimeout) {
			return
		}
		if n == 0 && c.s.nodes.isReplaced(o.node) {
			c.s.report.warn("closed an unprotected connection, so that it can reconnect", "its node does not answer, and another one does")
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
