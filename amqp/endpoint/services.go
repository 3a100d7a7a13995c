package endpoint

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/session"
)

// Opener is what every protocol's receiver needs done outside of itself until its client is
// attached; *Conn does it.
type Opener interface {
	Certified() bool
	Login(sasl.Credentials) (name string, err error)
	Attach(a session.Attach, about Info) (Session, error)
	Heartbeats(silence, beat time.Duration)
}

// What follows is for the machines of a connection's protocol.

// Log is the connection's logger.
func (c *Conn) Log() *slog.Logger { return c.log }

// Outbox is what waits for the Sender.
func (c *Conn) Outbox() *Outbox { return c.out }

// Readers are the connection's consumers of streams.
func (c *Conn) Readers() *Readers { return c.readers }

// Status is what the connection's goroutines tell each other.
func (c *Conn) Status() *Status { return &c.status }

// Session is what the client is attached to, nil until then. Safe from any goroutine.
func (c *Conn) Session() Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// Write writes to the client.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.nc.Write(b)
	c.sent.Add(uint64(n))
	return n, err
}

// ReadFrom is Write for all that r has; for net.Buffers that is one vectored write.
func (c *Conn) ReadFrom(r io.Reader) (int64, error) {
	n, err := io.Copy(c.nc, r)
	c.sent.Add(uint64(n))
	return n, err
}

// Heartbeats sets what was agreed, before the client can know of it: it is cut after two times
// silence of which nothing came of it, and is sent something at least twice in each beat. 0 is for
// never.
func (c *Conn) Heartbeats(silence, beat time.Duration) {
	c.silence.Store(int64(silence))
	c.beat.Store(int64(beat))
	c.out.signal() // the writer has to learn of it
}

// Announce sends a message of the broker's own to a queue of the session's vhost, soon.
func (c *Conn) Announce(queue string, properties, body []byte) {
	c.mu.Lock()
	vhost := c.info.Vhost
	c.mu.Unlock()
	c.opts.Announce(vhost, queue, properties, body)
}

// Call has the reading goroutine call f soon, be it behind Receiver.Leave. It never blocks, and is
// safe from the connection's goroutines.
func (c *Conn) Call(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.toCall = append(c.toCall, f)
	c.interrupt()
}

// Await has wait called beside the reading goroutine, which goes on, and then called by that once
// wait has come back. The context of wait ends after a time, and at stop.
func (c *Conn) Await(limit time.Duration, wait func(context.Context), then func()) (stop func()) {
	ctx, stop := context.WithTimeout(context.Background(), limit)
	c.waits.Go(func() {
		defer c.contain()
		defer stop()
		wait(ctx)
		c.Call(then)
	})
	return stop
}
