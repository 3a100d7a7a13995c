package sidecar

import (
	"context"
	"io"
	"time"
)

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
	return &opening{link: l, unprotected: "its protocol is not AMQP 0-9-1"}, err
}

// forward copies an unprotected connection's bytes in both directions, until the node ends it.
func (c *conn) forward(o *opening) {
	defer o.close()
	c.s.report.warn("forwarding a connection without protection from failovers", o.unprotected, "vhost", c.login.vhost)
	c.s.report.count(func(s *Stats) { s.Unprotected++ })
	defer c.s.report.count(func(s *Stats) { s.Unprotected-- })
	_ = c.app.SetDeadline(time.Time{}) // the copies report closed sockets
	_ = o.SetDeadline(time.Time{})
	c.mu.Lock()
	c.forwarded = true
	c.mu.Unlock()
	c.spawn(func() {
		copyAll(&o.socket, &c.app, nil)
		if half, ok := o.Conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
			o.close()
		}
		_ = o.SetReadDeadline(time.Now().Add(closeTimeout))
	})
	copyAll(&c.app, &o.socket, o.last)
}

// copyAll writes first and then all of a socket's input to another socket, until either fails.
func copyAll(to, from *socket, first []byte) {
	if first = append(first, from.unread()...); len(first) > 0 {
		if _, err := to.Write(first); err != nil {
			return
		}
	}
	_, _ = io.Copy(to.Conn, from.Conn) // the peers learn of an error from their closed sockets
}
