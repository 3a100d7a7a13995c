package endpoint

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/linger"
	"github.com/understudy-mq/understudy/amqp/internal/pacing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Protocol is the part of a connection that depends on its wire protocol. Its Receiver and Sender
// have no socket, clock or goroutine.
type Protocol struct {
	Name     string // shown in connection listings
	Receiver Receiver
	Sender   Sender
	// Close returns a value that, once queued in the Outbox, makes the Sender write a close frame with
	// the given error. It is safe from any goroutine.
	Close func(*session.Error) any
	// AnswersByClosing is set if the protocol has no reply to a close frame. A client that then closes
	// its socket counts as alive (Session.Answered).
	AnswersByClosing bool
	// LogTimeout logs the end of a connection whose client has sent nothing for too long. If it is nil,
	// the log says that the client missed two heartbeats.
	LogTimeout func(log *slog.Logger, c Info)
	// EndsByEOF is set if a client may stay connected until the broker ends the stream.
	EndsByEOF bool
	// Intake is the Receiver's. If it is nil, Conn.Disconnect closes the connection at once.
	Intake *session.Intake
	// DeniesCredit reports whether a publisher is blocked by a lack of credit. It belongs to the reading
	// goroutine, and is nil for a protocol without credit.
	DeniesCredit func() bool
	// Consumes reports whether the client has a consumer. It belongs to the reading goroutine, and is nil
	// for a protocol without credit.
	Consumes func() bool
	// Joined returns the sessions from Conn.Join that are still in use. It belongs to the reading
	// goroutine, and may be nil.
	Joined func() []Session
}

// Receiver turns the client's frames into commands. It belongs to the reading goroutine.
type Receiver interface {
	// Start begins the handshake, after the client's protocol header has been read.
	Start()
	// FrameSize returns the size of the frame at the start of b, or 0 if that is not known yet, and
	// the maximum frame size.
	FrameSize(b []byte) (octets, limit int)
	// MayHoldSecret reports whether the incomplete frame at the start of b can be a login or a
	// refresh, of which only a few large ones are read at once. FrameSize already knows its size.
	MayHoldSecret(b []byte) bool
	// Input processes the complete frames at the start of b, and returns the number of bytes consumed.
	Input(b []byte) (taken int)
	// Flush submits the commands of the frames processed so far. It may block while the broker has too
	// many commands in flight. An error means that the session has ended.
	Flush() error
	// FlowChanged is called when publishers may have been blocked or unblocked (Options.Flow).
	FlowChanged()
	// Full reports whether reading must pause until FlowChanged, or a function passed to Conn.Call,
	// has freed buffer space.
	Full() bool
	// Finished reports whether the connection needs no more input, normally because the close
	// handshake is complete.
	Finished() bool
	// Leave is called once, after the last read, to release the receiver's resources.
	Leave()
}

// Sender encodes the state machine's events and the connection's own replies (notices) as frames,
// and passes them to Conn.Write. It belongs to the writing goroutine.
type Sender interface {
	// Send writes a batch of the state machine's events and the connection's own replies (notices) to
	// the client, in order.
	Send(events []session.Event, notices []Notice) error
	// Heartbeat writes a heartbeat frame.
	Heartbeat() error
	// Report tells the state machine which deliveries have been written. Unless all is set, it skips
	// channels with only a few. It returns whether unreported deliveries remain.
	Report(all bool) (left bool)
	// Rest releases the sender's buffers after the connection has been idle for a while.
	Rest()
	// Closed reports whether a close frame has been written. No frame may follow it.
	Closed() bool
}

// Status is the state that a connection's goroutines share with each other and with listings. It is
// safe from any goroutine.
type Status struct {
	Closing  atomic.Bool   // this side has sent a close, or is about to
	Blocked  atomic.Bool   // the connection's publishes are blocked
	Channels atomic.Int32  // number of open channels
	FrameMax atomic.Uint32 // negotiated maximum frame size

	// ClosedByClient is set when the client has begun an orderly close.
	ClosedByClient atomic.Bool
	// Parting is set when a drain sends its close. Unless Closing is set too, the Receiver still takes
	// publishes and settlements, which the client has sent before it saw that close.
	Parting atomic.Bool

	unconfirmed atomic.Bool // set by NoteUnconfirmed

	pacer pacing.Pacer
	owed  uint64 // set by Owes; belongs to the reading goroutine
}

// NoteUnconfirmed records that the client has published a message whose result it does not await.
func (c *Status) NoteUnconfirmed() {
	if !c.unconfirmed.Load() { // a load is cheaper than a store
		c.unconfirmed.Store(true)
	}
}

// Owes records how many bytes of an announced body the receiver has not seen yet. The value is
// valid until the next read. Only the reading goroutine may call it.
func (c *Status) Owes(octets uint64) { c.owed = octets }

// Conn runs one connection. It owns the socket, the timers and the goroutines that drive a
// Protocol.
type Conn struct {
	opts      *Options
	protocol  Protocol
	nc        net.Conn
	name      string
	log       *slog.Logger
	since     time.Time
	due       time.Time     // deadline of the handshake; belongs to the reading goroutine
	attached  bool          // belongs to the reading goroutine
	mechanism string        // SASL mechanism of the login; belongs to the reading goroutine
	lease     *auth.Lease   // nil for a local user; belongs to the reading goroutine
	in        socket        // belongs to the reading goroutine
	clock     pace          // belongs to the writing goroutine
	written   chan struct{} // closed when the writer has stopped permanently
	out       *Outbox
	readers   *Readers
	status    Status

	// These belong to the reading goroutine.
	readUntil time.Time // the deadline of the current read
	stalledAt time.Time // when a read last returned long after its deadline
	quiet     silenceCheck
	waiting   bool // as of the last reportWaiting

	releaseSecret func()      // set while a large token is read; belongs to the reading goroutine
	subscriber    *subscriber // nil without a subscriber session; belongs to the reading goroutine

	leaving      crowd.Waiter // in Options.Losses
	waitsToLeave atomic.Bool

	opened   func()
	expiring sync.Once
	over     chan struct{} // closed to end the connection immediately
	ending   sync.Once

	silence  atomic.Int64 // time.Duration between the client's heartbeats; 0 disables the timeout
	beat     atomic.Int64 // time.Duration within which the client expects a heartbeat; 0 for none
	answered atomic.Int64 // time.Duration from since to the last answer to a request
	received atomic.Uint64

	submitting atomic.Bool // the reader is passing input to the session, which may make it wait
	midMessage atomic.Bool // the input so far ends within a frame or a body

	closer        linger.Closer
	needsReceipts atomic.Bool // set by noteNoAck

	published atomic.Uint64 // messages of all its sessions
	sent      atomic.Uint64

	closedFor  atomic.Pointer[session.Error] // the broker's first reason to close the connection, for the log
	lastReport atomic.Pointer[lastReport]    // nil until FinishWriting
	departure  atomic.Pointer[departure]     // nil until Disconnect

	unwatch func()         // stops watching Options.Flow
	waits   sync.WaitGroup // goroutines started by Await
	called  chan struct{}  // wakes the reader while it is not reading; capacity 1

	mu      sync.Mutex
	calls   bool     // the read was interrupted because the reader has work
	toCall  []func() // functions for the reading goroutine to run
	session Session
	vhost   string // set before the attach
	left    bool   // the reader has stopped
	broken  error  // the error that stopped the writer
	info    Info
	arrived int64 // bytes of the output that the client's host is known to have; see Unreceived

	refusal      *session.Error     // the reason of a close that came before the session
	cancelAttach context.CancelFunc // set while Attach waits for the session
}

var (
	_ session.Endpoint = (*Conn)(nil)
	_ session.Waker    = (*Conn)(nil)
)

// NewConn returns the endpoint of a connection that was accepted at since and whose protocol header
// has been read. speak creates its Protocol. opts must have its defaults.
func NewConn(nc net.Conn, since time.Time, opts *Options, speak func(*Conn, *Options) Protocol) *Conn {
	c := &Conn{
		opts: opts, nc: nc, name: addressOf(nc.RemoteAddr()) + " -> " + addressOf(nc.LocalAddr()),
		since: since, due: since.Add(opts.HandshakeTimeout),
		out: NewOutbox(), written: make(chan struct{}), over: make(chan struct{}), called: make(chan struct{}, 1), unwatch: func() {},
	}
	c.out.writer = c.write
	c.out.resting.Store(true)
	c.log = opts.Logger.With("connection", c.name)
	c.readers = &Readers{wake: c.out.signal, log: c.log, counts: opts.Streams, startPause: readerStartPause}
	c.protocol = speak(c, opts)
	return c
}

// addressOf formats a, which may be nil for an in-memory connection.
func addressOf(a net.Addr) string {
	if a == nil {
		return "unknown"
	}
	return a.String()
}

// Serve runs the connection, and returns when the socket is closed and the session is detached. It
// calls opened once the client is attached.
func (c *Conn) Serve(opened func()) {
	c.opened = opened
	defer c.nc.Close() //nolint:errcheck // nothing is left to lose
	c.leave(c.read())
}

// leave releases all that the connection holds; err ended the reading. Each step runs even if an
// earlier one panics.
func (c *Conn) leave(err error) {
	in := c.protocol.Receiver
	lost, broken := c.loss()
	c.contained(c.reportStall)
	if lost {
		c.awaitTurnToLeave()
	}
	c.mu.Lock()
	c.left = true
	c.mu.Unlock()
	c.unwatch()
	c.contained(in.Leave)
	c.in.dropAhead()
	c.opts.subscribers.remove(c.subscriber)
	if in.Finished() {
		c.contained(func() {
			if s := c.Session(); c.part() && err == nil && s != nil && c.protocol.AnswersByClosing {
				s.Answered()
			}
		})
	}
	c.end()
	<-c.written
	if lost {
		c.contained(func() { c.noteLoss(err, broken) })
	}
	if s := c.Session(); s != nil {
		c.contained(func() { c.readers.Report(true, s) })
		c.contained(func() { c.noteHangUp(s, err) })
		c.contained(s.Detach) // does nothing to a session that has ended
	}
	c.contained(c.endDrain)
	c.waits.Wait()
	for _, f := range c.takeCalls() {
		c.contained(f)
	}
	c.contained(func() { c.reportConnection(Watcher.Closed) })
	if why := c.closedFor.Load(); why != nil {
		c.log.Debug("connection closed by the broker", "reason", why.Text)
		return
	}
	c.log.Debug("connection closed", "error", err)
}

// end closes the socket and stops both goroutines.
func (c *Conn) end() {
	c.ending.Do(func() {
		close(c.over)
		defer c.out.close()
		c.Unreceived() // a closed socket cannot be asked
		_ = c.closer.Close(c.nc, c.transport())
	})
}

// expire ends the connection after Options.CloseTimeout, in case the client never completes the
// close handshake.
func (c *Conn) expire() {
	c.expiring.Do(func() { time.AfterFunc(c.opts.CloseTimeout, func() { c.contained(c.end) }) })
}

// part writes the last frames and reads until the client closes the socket or CloseTimeout ends:
// closing a socket with unread input would reset it. It reports whether the client has closed.
//
// The side that began the close also ends the stream first. A client that closes in order would
// take an end of stream directly after the reply for a lost connection (amqp091-go does).
func (c *Conn) part() (closed bool) {
	c.expire()
	c.out.finish()
	<-c.written
	if c.status.Parting.Load() && !c.status.ClosedByClient.Load() { // the client has answered, and others wait
		return false
	}
	if !c.status.ClosedByClient.Load() && !c.closeWrite() {
		return false
	}
	err := os.ErrDeadlineExceeded
	for errors.Is(err, os.ErrDeadlineExceeded) { // Call interrupts a read
		_ = c.nc.SetReadDeadline(time.Time{})
		_, err = io.Copy(io.Discard, c.nc)
	}
	return err == nil
}

// closeWrite ends the stream to the client, and reports false if the transport cannot do that.
func (c *Conn) closeWrite() bool {
	w, ok := c.nc.(interface{ CloseWrite() error })
	if ok {
		_ = w.CloseWrite()
	}
	return ok
}

// Events queues the state machine's events for the writer. It never blocks.
func (c *Conn) Events(events []session.Event) {
	defer c.contain() // the caller is the group's apply goroutine
	c.status.pacer.Observe(events)
	c.noteAnswers(events)
	c.out.Push(events)
}

// Queue implements session.Waker.
func (c *Conn) Queue(events []session.Event) {
	defer c.contain()
	c.status.pacer.Observe(events)
	c.noteAnswers(events)
	c.out.add(events)
}

// Wake implements session.Waker.
func (c *Conn) Wake() { c.out.signal() }

// Closed sends the client a close frame with the broker's error. It never blocks.
func (c *Conn) Closed(e *session.Error) {
	defer c.contain()
	c.closedFor.CompareAndSwap(nil, e)
	c.status.Closing.Store(true)
	c.out.Notify(c.protocol.Close(e))
	c.expire()
}

// Ending reports whether the connection is closing or closed.
func (c *Conn) Ending() bool { return c.status.Closing.Load() || c.waitsToLeave.Load() }

// Close closes the connection with CONNECTION_FORCED and text. A client that is still logging in may
// finish that, and is refused when it opens the connection. During the login, Spring takes a closed
// socket for a wrong password, and bunny 2 a close frame. Neither would reconnect.
func (c *Conn) Close(text string) { c.CloseWith(session.Error{Text: text}) }

// CloseWith is Close for a reason that has more than a text. It sets the code. An administrator's
// close does not wait for a login.
func (c *Conn) CloseWith(why session.Error) {
	why.Code = core.CodeConnectionForced
	c.closedFor.CompareAndSwap(nil, &why)
	switch {
	case !c.refuseAttach(&why):
		c.Closed(&why)
	case why.Administrative:
		c.end()
	case why.Shutdown: // a silent client would otherwise delay the stop until its handshake times out
		c.expire()
	}
}
