package v10

import "github.com/understudy-mq/understudy/amqp/endpoint"

// Continue is New for a client that has had the protocol header already. unread has the bytes that were read from its
// socket, from its open frame on. Continue keeps the slice.
func Continue(c *endpoint.Conn, opts *endpoint.Options, unread []byte) endpoint.Protocol {
	p := New(c, opts)
	p.Receiver = &continued{receiver: p.Receiver.(*receiver), unread: unread}
	return p
}

// continued is a receiver whose input begins before that of its endpoint. The endpoint can thus have the bare socket, which
// it reads in batches, and without a buffer while it is idle.
type continued struct {
	*receiver
	unread []byte // nil once its last frame is complete
}

// Start implements endpoint.Receiver.
func (c *continued) Start() {
	c.Input(nil)
	c.call(func(*receiver) {}) // the endpoint flushes after a call
}

// Input implements endpoint.Receiver.
func (c *continued) Input(b []byte) (taken int) {
	if c.unread == nil {
		return c.receiver.Input(b)
	}
	before := len(c.unread)
	c.unread = append(c.unread, b...)
	n := c.receiver.Input(c.unread)
	if n < before {
		c.unread = c.unread[n:]
		return len(b)
	}
	c.unread = nil
	return n - before
}
