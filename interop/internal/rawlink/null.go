package rawlink

import (
	"errors"
	"net"
	"slices"
)

// nullBacklog is how many messages the minimal benchmark broker holds before it stops reading its
// publishers.
const nullBacklog = 10_000

// ServeNull runs a broker that stores nothing, until the listener is closed. It accepts each
// message at once and passes it to any receiver, so it shows a client's maximum speed. It has one
// queue, and one link per connection.
func ServeNull(l net.Listener) error {
	queue := make(chan []byte, nullBacklog)
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			c := newConn(nc)
			c.fail(errors.Join(c.serve(queue), nc.Close()))
		}()
	}
}

// greet performs the server's handshake up to the session's begin. It accepts any credentials.
func (c *Conn) greet() error {
	if err := c.protocol("AMQP\x03\x01\x00\x00"); err != nil {
		return err
	}
	c.send(1, composite(nil, saslMechanisms, symbol("PLAIN")))
	if _, err := c.expect(saslInit); err != nil {
		return err
	}
	c.send(1, composite(nil, saslOutcome, ubyte(0)))
	if err := c.protocol("AMQP\x00\x01\x00\x00"); err != nil {
		return err
	}
	c.send(0, composite(nil, open, text("null"), null, uint32Of(frameBytesMax)))
	_, err := c.expect(begin)
	c.send(0, composite(nil, begin, []byte{0x60, 0, 0}, uint32Of(0), uint32Of(windowMax), uint32Of(windowMax)))
	return err
}

func (c *Conn) serve(queue chan []byte) error {
	if err := c.greet(); err != nil {
		return err
	}
	f, err := c.expect(attach)
	if err != nil {
		return err
	}
	_, name := f.next()
	f.skip(1)
	role, _ := f.next()
	receives := role == boolean(true)[0]
	c.send(0, composite(nil, attach, text(string(name)), uint32Of(0), boolean(!receives), null, null,
		composite(nil, source), composite(nil, target), null, null, uint32Of(0)))
	if !receives {
		return c.accept(queue)
	}
	gone := make(chan struct{})
	defer close(gone)
	go c.handOver(queue, gone)
	_, err = c.expect(closing)
	return err
}

// accept takes a publisher's messages, and settles all that came at once with one frame.
func (c *Conn) accept(queue chan<- []byte) error {
	c.prefetch = windowMax
	c.grant(0)
	for {
		if !c.Pending() || c.received-c.settled >= 100 {
			if c.received != c.settled {
				c.send(0, composite(nil, disposition, boolean(true), uint32Of(c.settled),
					uint32Of(c.received-1), boolean(true), composite(nil, accepted)))
				c.settled = c.received
			}
			if err := c.Flush(); err != nil {
				return err
			}
		}
		performative, _, payload, err := c.frame()
		if err != nil {
			return err
		}
		if performative == transfer {
			c.received++
			queue <- slices.Clone(payload)
		}
	}
}

// handOver sends messages as the consumer's credit allows.
func (c *Conn) handOver(queue <-chan []byte, gone <-chan struct{}) {
	p := &Publisher{conn: c, id: idAt}
	head := transferHead()
	for {
		select {
		case m := <-queue:
			p.frame = frameOf(0, slices.Concat(head, m))
		case <-gone:
			return
		}
		if p.Publish() != nil || (len(queue) == 0 && c.Flush() != nil) {
			return
		}
	}
}
