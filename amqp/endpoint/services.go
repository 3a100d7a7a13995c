package endpoint

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/session"
)

// Opener has the operations that every protocol's receiver needs during the handshake. *Conn
// implements it.
type Opener interface {
	Certified() bool
	Login(sasl.Credentials) (name string, err error)
	Attach(a session.Attach, about Info) (Session, error)
	Heartbeats(silence, beat time.Duration)
}

// The following methods are for a connection's Receiver and Sender.

// Log returns the connection's logger.
func (c *Conn) Log() *slog.Logger { return c.log }

// Outbox returns the queue of output that waits to be written to the client.
func (c *Conn) Outbox() *Outbox { return c.out }

// Readers returns the connection's consumers of streams.
func (c *Conn) Readers() *Readers { return c.readers }

// Status returns the state that the connection's goroutines share.
func (c *Conn) Status() *Status { return &c.status }

// Session returns the client's session, or nil until it is attached. It is safe from any goroutine.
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

// ReadFrom writes all of r to the client. For net.Buffers it uses one vectored write.
func (c *Conn) ReadFrom(r io.Reader) (int64, error) {
	n, err := io.Copy(c.nc, r)
	c.sent.Add(uint64(n))
	return n, err
}

// Heartbeats sets the negotiated intervals, and must be called before the client learns them. The
// client is disconnected after 2*silence without input, and is sent a frame at least every beat/2.
// An interval of 0 disables its rule.
func (c *Conn) Heartbeats(silence, beat time.Duration) {
	c.silence.Store(int64(silence))
	c.beat.Store(int64(beat))
	c.out.signal() // the writer must schedule its heartbeats
}

// SuggestNode asks a sidecar to continue the connection at the node with a client address. It does nothing unless
// Info.Exact is set.
func (c *Conn) SuggestNode(address string) {
	if c.Info().Exact {
		c.out.Notify(&exact.Move{Address: address})
	}
}

// Announce asynchronously publishes a message from the broker to a queue of the session's vhost.
func (c *Conn) Announce(queue string, properties, body []byte) {
	c.mu.Lock()
	vhost := c.info.Vhost
	c.mu.Unlock()
	c.opts.Announce(vhost, queue, properties, body)
}

// Call schedules f on the reading goroutine, where it may run even after Receiver.Leave. Call never
// blocks, and is safe from the connection's goroutines.
func (c *Conn) Call(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.toCall = append(c.toCall, f)
	c.interrupt()
}

// Await runs wait in a new goroutine, and afterwards runs then on the reading goroutine. The
// context of wait ends after limit, or when stop is called.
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
