package endpoint

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/pacing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Protocol is what a Conn speaks with its client: two machines without a socket, a clock or
// goroutines.
type Protocol struct {
	Name     string // for listings
	Receiver Receiver
	Sender   Sender
	// Close makes the notice that tells the client that its connection is closed, and why. Safe from
	// any goroutine.
	Close func(*session.Error) any
}

// Receiver is the machine that takes what the client sends. It belongs to the reading goroutine.
type Receiver interface {
	// Start opens the handshake, behind the client's protocol header.
	Start()
	// FrameSize answers how many octets the frame at the start of b takes, 0 while that is not known,
	// and how many one may take at most.
	FrameSize(b []byte) (octets, limit int)
	// Input takes the frames at the start of b, and answers how many octets they were. The rest is an
	// incomplete frame.
	Input(b []byte) (taken int)
	// Flush hands on the commands of what was taken. It may block where the broker has too much under
	// way; an error means that the session is gone.
	Flush() error
	// FlowChanged is called when publishers have to wait, or need not any more (Options.Flow).
	FlowChanged()
	// Full says that nothing more is to be read until FlowChanged, or what Conn.Call was given, has
	// made room.
	Full() bool
	// Finished says that nothing more is to be read at all: the closes are exchanged.
	Finished() bool
	// Leave is the last call: the client is not read any more.
	Leave()
}

// Sender is the machine that writes what the client is sent, to Conn.Write. It belongs to the
// writing goroutine.
type Sender interface {
	// Send writes what an Outbox held, in order.
	Send(events []session.Event, notices []Notice) error
	// Heartbeat writes a sign of life.
	Heartbeat() error
	// Report tells the machine of deliveries that were written: where they are many, or of all. It
	// answers whether some are left.
	Report(all bool) (left bool)
	// Rest lets go of buffers: there was nothing to send for a while.
	Rest()
	// Closed says that a close was written. Nothing is to follow it.
	Closed() bool
}

// Status is what a connection's goroutines tell each other, and listings. Safe from any goroutine.
type Status struct {
	Closing  atomic.Bool   // this side has sent a close, or is about to
	Blocked  atomic.Bool   // publishes are kept back
	Channels atomic.Int32  // that are open
	FrameMax atomic.Uint32 // as agreed

	// ClosedByClient is set when the client has begun an orderly close.
	ClosedByClient atomic.Bool

	pacer pacing.Pacer
	owed  uint64 // the reader's
}

// Owes says how many octets of a body the client has announced and the receiver has not seen. It is
// for the reading goroutine, and counts until the next read.
func (c *Status) Owes(octets uint64) { c.owed = octets }

// Conn drives one connection: the only part with a socket, a clock or goroutines.
type Conn struct {
	opts      *Options
	protocol  Protocol
	nc        net.Conn
	name      string
	log       *slog.Logger
	since     time.Time
	due       time.Time     // until then the client must be attached; the reader's
	attached  bool          // the reader's
	mechanism string        // of the login; the reader's
	lease     *auth.Lease   // of an external user; the reader's
	in        socket        // the reader's
	clock     pace          // the writer's
	written   chan struct{} // closed when nothing is written any more
	out       *Outbox
	readers   *Readers
	status    Status

	releaseSecret func() // set while a large token is read; the reader's

	opened   func()
	expiring sync.Once
	over     chan struct{} // closed when the connection is to end without more ado
	ending   sync.Once

	silence  atomic.Int64 // time.Duration for which the client may say nothing, 0 for ever
	beat     atomic.Int64 // time.Duration at which it wants a sign of life, 0 for never
	received atomic.Uint64
	sent     atomic.Uint64

	unwatch func()         // ends the watch over who has to wait
	waits   sync.WaitGroup // beside the reader
	called  chan struct{}  // one slot: the reader is called

	mu      sync.Mutex
	calls   bool     // the read was interrupted: the reader has something to do
	toCall  []func() // by the reader
	session Session
	broken  error // why the writer could not go on
	info    Info
}

var _ session.Endpoint = (*Conn)(nil)

// NewConn makes the endpoint of a connection that was accepted at since and whose protocol header
// has been read. speak makes what it speaks; opts must have their defaults.
func NewConn(nc net.Conn, since time.Time, opts *Options, speak func(*Conn, *Options) Protocol) *Conn {
	c := &Conn{
		opts: opts, nc: nc, name: addressOf(nc.RemoteAddr()) + " -> " + addressOf(nc.LocalAddr()),
		since: since, due: since.Add(opts.HandshakeTimeout),
		out: NewOutbox(), written: make(chan struct{}), over: make(chan struct{}), called: make(chan struct{}, 1), unwatch: func() {},
	}
	c.out.writer = c.write
	c.out.resting.Store(true)
	c.log = opts.Logger.With("connection", c.name)
	c.readers = &Readers{wake: c.out.signal, log: c.log}
	c.protocol = speak(c, opts)
	return c
}

// addressOf lets an in-memory connection have no address.
func addressOf(a net.Addr) string {
	if a == nil {
		return "unknown"
	}
	return a.String()
}

// Serve carries the connection out; it returns when the socket is closed and the session is left.
// It calls opened once the client is attached.
func (c *Conn) Serve(opened func()) {
	c.opened = opened
	defer c.nc.Close() //nolint:errcheck // nothing is left to lose
	c.leave(c.read())
}

// leave releases all that the connection holds; err ended the reading. Each step runs even if an
// earlier one panics.
func (c *Conn) leave(err error) {
	in := c.protocol.Receiver
	c.noteLoss(err)
	c.unwatch()
	c.contained(in.Leave)
	if in.Finished() {
		c.contained(c.part)
	}
	c.end()
	<-c.written
	if s := c.Session(); s != nil {
		c.contained(func() { c.readers.Report(true, s) })
		c.contained(s.Detach) // does nothing to a session that has ended
	}
	c.waits.Wait()
	for _, f := range c.takeCalls() {
		c.contained(f)
	}
	c.contained(func() { c.reportConnection(Watcher.Closed) })
	c.log.Debug("connection closed", "error", err)
}

// end closes the socket and stops both goroutines.
func (c *Conn) end() {
	c.ending.Do(func() {
		close(c.over)
		defer c.out.close()
		_ = c.nc.Close()
	})
}

// expire ends the connection soon: a close is under way, and the client may be too slow for it or
// gone.
func (c *Conn) expire() {
	c.expiring.Do(func() { time.AfterFunc(c.opts.CloseTimeout, func() { c.contained(c.end) }) })
}

// part writes the last frames and reads until the client closes the socket or CloseTimeout ends:
// closing a socket with unread input would reset it.
//
// The side that began the close also ends the stream first. A client that closes in order would
// take an end of stream directly after the reply for a lost connection (amqp091-go does).
func (c *Conn) part() {
	c.expire()
	c.out.finish()
	<-c.written
	if !c.status.ClosedByClient.Load() {
		w, ok := c.nc.(interface{ CloseWrite() error })
		if !ok {
			return
		}
		_ = w.CloseWrite()
	}
	for err := os.ErrDeadlineExceeded; errors.Is(err, os.ErrDeadlineExceeded); { // Call interrupts a read
		_ = c.nc.SetReadDeadline(time.Time{})
		_, err = io.Copy(io.Discard, c.nc)
	}
}

// Events takes what the machine told. It never blocks.
func (c *Conn) Events(events []session.Event) {
	defer c.contain() // the caller is the group's apply goroutine
	c.status.pacer.Observe(events)
	c.out.Push(events)
}

// Closed closes the connection for a reason of the broker's. It never blocks.
func (c *Conn) Closed(e *session.Error) {
	defer c.contain()
	c.status.Closing.Store(true)
	c.out.Notify(c.protocol.Close(e))
	c.expire()
}

// Ending says that the connection is closed, or about to be.
func (c *Conn) Ending() bool { return c.status.Closing.Load() }

// Close closes the connection by force and says why. A client that is not attached yet sees its
// socket closed: some take a close at that point for a refusal of their password and never come
// back (bunny 2).
func (c *Conn) Close(text string) {
	if c.Session() == nil {
		c.end()
		return
	}
	c.Closed(&session.Error{Code: core.CodeConnectionForced, Text: text})
}
