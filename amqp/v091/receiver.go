package v091

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// phase is a connection's stage, from the handshake to the close.
type phase uint8

const (
	awaitStartOk phase = iota
	awaitTuneOk
	awaitOpen
	running
	closing // this side sent connection.close: everything but the answer is discarded
	finished
)

func (p phase) String() string {
	return [...]string{"starting", "tuning", "opening", "running", "closing", "closed"}[p]
}

// earlyFrameMax bounds the payload of a frame before tune. It leaves room for a large token.
const earlyFrameMax = 64 << 10

// world is the part of *endpoint.Conn that the receiver uses.
type world interface {
	endpoint.Opener
	LoginByTicket(text, mechanism string) (user string, err error)
	Refresh(secret string) error
	Look() endpoint.Look
	CallAPI(endpoint.APIRequest, func(endpoint.APIResponse)) (stop func())
	Secure() bool
	Name() string
	Call(f func())
	Await(limit time.Duration, wait func(context.Context), then func()) (stop func())
}

// shared is the state that both the receiver and the sender use.
type shared struct {
	*endpoint.Status
	// failed has a bit for each channel on which the state machine refused a command. The sender sets
	// it before channel.close, and the receiver clears it at the client's reply.
	failed bits
	// gone has a bit for each closed channel. It is no error if the body of a delivery that is still
	// queued for such a channel can no longer be read.
	gone         bits
	delivered    atomic.Uint64 // deliveries sent that the client is to settle
	cancelNotify atomic.Bool   // the client declared consumer_cancel_notify

	grant    atomic.Pointer[session.Grant] // set once a named session is attached
	expelled atomic.Bool                   // the broker has closed the connection for good
	retried  atomic.Bool                   // the broker has told the client to resume its exact session
	answers  answers
	closes   closes
	tags     tags
}

func newShared(status *endpoint.Status) *shared {
	return &shared{Status: status}
}

// bits is a set of channel numbers. Most clients use only low numbers, so the bits from 64 up are
// allocated on demand.
type bits struct {
	low   atomic.Uint64
	high  atomic.Pointer[[channelMax/64 + 1]atomic.Uint64]
	extra atomic.Pointer[[math.MaxUint16/64 + 1]atomic.Uint64] // for the numbers above channelMax
}

// word returns the word that holds a channel's bit, or nil if it is not allocated.
func (b *bits) word(channel uint16) *atomic.Uint64 {
	if channel < 64 {
		return &b.low
	}
	if high := b.high.Load(); high != nil && channel <= channelMax {
		return &high[channel/64]
	}
	if extra := b.extra.Load(); extra != nil && channel > channelMax {
		return &extra[channel/64]
	}
	return nil
}

func (b *bits) has(channel uint16) bool {
	w := b.word(channel)
	return w != nil && w.Load()&(1<<(channel%64)) != 0
}

func (b *bits) add(channel uint16) {
	switch {
	case b.word(channel) != nil:
	case channel > channelMax:
		b.extra.CompareAndSwap(nil, new([math.MaxUint16/64 + 1]atomic.Uint64))
	default:
		b.high.CompareAndSwap(nil, new([channelMax/64 + 1]atomic.Uint64))
	}
	b.word(channel).Or(1 << (channel % 64))
}

func (b *bits) remove(channel uint16) {
	if w := b.word(channel); w != nil {
		w.And(^uint64(1 << (channel % 64)))
	}
}

// receiver turns the client's frames into commands. It belongs to the reading goroutine.
type receiver struct {
	opts    *endpoint.Options
	log     *slog.Logger
	world   world
	out     *endpoint.Outbox
	shared  *shared
	readers *endpoint.Readers

	phase      phase
	user       string
	authErr    *session.Error // set if authentication was unavailable; sent in reply to connection.open
	vhost      string
	client     clientInfo
	session    *endpoint.Commands
	grant      session.Grant
	frameMax   uint32
	channelMax uint16
	heartbeat  time.Duration
	greeting   *greeting    // set during the handshake of an exact session
	exact      *exactInput  // set after it
	tunnel     *tunnelInput // nil unless that session is a tunnel

	channels  []*channel // indexed by number; nil if never opened
	intake    session.Intake
	content   budget
	blocked   blocked
	*incoming               // nil until the client publishes
	random    func() string // returns the random part of a generated name
}

// incoming is scratch space for a publish. Local variables would escape to the heap.
type incoming struct {
	record  message.Record
	publish wire.BasicPublish
}

func newReceiver(opts *endpoint.Options, log *slog.Logger, w world, out *endpoint.Outbox, sh *shared) *receiver {
	return &receiver{
		opts: opts, log: log, world: w, out: out, shared: sh,
		frameMax: earlyFrameMax, channelMax: channelMax, random: endpoint.RandomName,
		intake: session.NewIntake(opts.Flow, opts.MaxMessageBytes),
	}
}

// payloadMax returns the largest payload of the next frame. Frames may exceed frame_max by their
// own overhead, as RabbitMQ allows clients that count the payload alone.
func (r *receiver) payloadMax() uint32 { return r.frameMax }

// FrameSize implements endpoint.Receiver.
func (r *receiver) FrameSize(b []byte) (octets, limit int) {
	return wire.Want(b), int(r.payloadMax()) + wire.FrameOverhead
}

// MayHoldSecret implements endpoint.Receiver. Logins and refreshes are methods on channel 0.
func (r *receiver) MayHoldSecret(b []byte) bool {
	return b[0] == wire.FrameMethod && b[1] == 0 && b[2] == 0
}

// Finished implements endpoint.Receiver.
func (r *receiver) Finished() bool { return r.phase == finished }

// Input implements endpoint.Receiver. Once the connection is finished, it discards all input.
func (r *receiver) Input(b []byte) (n int) {
	for n < len(b) && r.phase != finished {
		if r.shared.Closing.Load() {
			r.phase = closing
		}
		var f wire.Frame
		w, err := wire.Parse(b[n:], r.payloadMax(), &f)
		if err != nil {
			r.broken(err)
			return len(b)
		}
		if w == 0 {
			return n
		}
		if w > uncopiedFrameBytes {
			hasData := f.Type == wire.FrameBody || (r.exact != nil && frameMethod(&f) == exact.PieceID)
			if !hasData && len(f.Payload) > frameMax && r.tunnel == nil {
				r.broken(fmt.Errorf("a method or content header has %d bytes; at most %d are allowed", len(f.Payload), frameMax))
				return len(b)
			}
			if taken := r.bulk(f.Channel, b[n:]); taken > 0 {
				n += taken
				continue
			}
		}
		n += w
		if r.exact != nil {
			r.exactFrame(&f, n == len(b))
		} else if fault := r.frame(&f); fault != nil {
			r.refused(f.Channel, fault)
		}
	}
	if r.phase == finished {
		return len(b)
	}
	return n
}

// handle processes a frame, and closes its channel or the connection if the frame is at fault.
func (r *receiver) handle(f *wire.Frame) {
	if fault := r.frame(f); fault != nil {
		r.refused(f.Channel, fault)
	}
}

// Flush implements endpoint.Receiver.
func (r *receiver) Flush() error {
	if r.session == nil || (r.exact != nil && r.delaysFlush()) {
		return nil
	}
	return r.session.Flush()
}

// broken closes the connection after a framing error, which makes all further input unreadable.
func (r *receiver) broken(err error) {
	if r.phase == closing {
		r.phase = finished
		return
	}
	r.refused(0, &fault{code: core.CodeFrameError, text: err.Error(), hard: true, broken: true})
}

// refused closes the channel after a soft error, or the connection after a hard one. Earlier
// commands still take effect.
func (r *receiver) refused(channel uint16, f *fault) {
	if !f.hard {
		r.refuseChannel(channel, f)
		return
	}
	if r.session != nil {
		r.log.Info("closing a connection after a client error", "user", r.user, "error", f)
	}
	if r.exact != nil && !f.broken {
		r.refuseExact(0, f)
		return
	}
	r.shared.Closing.Store(true)
	r.out.Notify(connectionClose(f))
	r.phase = closing
	if f.broken {
		r.phase = finished
	}
}

// frame dispatches one frame by the connection's phase and the frame's channel.
func (r *receiver) frame(f *wire.Frame) *fault {
	switch {
	case r.phase == closing:
		return r.closingFrame(f)
	case f.Type == wire.FrameHeartbeat:
		return heartbeat(f)
	case r.phase < running:
		return r.handshake(f)
	case r.exact != nil && r.exact.redo != nil && !r.redoFrame(f):
		return nil
	case f.Channel == 0 && r.shared.Parting.Load():
		return r.closingFrame(f)
	case f.Channel == 0:
		return r.connectionFrame(f)
	case f.Channel > r.channelMax:
		return r.beyond(f)
	case r.tunnel != nil:
		return r.tunnelFrame(f)
	}
	return r.channelFrame(f)
}

// beyond refuses a channel number above channel_max. If the client has used up all channels, it
// returns RabbitMQ's error text, which clients recognise.
func (r *receiver) beyond(f *wire.Frame) *fault {
	id := frameMethod(f)
	n := r.shared.Channels.Load()
	if id == wire.IDChannelOpen && n >= int32(r.channelMax) {
		return refuse(core.CodeNotAllowed, 0, "number of channels opened (%d) has reached the negotiated channel_max (%d)", n, r.channelMax)
	}
	return refuse(core.CodeChannelError, id, "channel number %d is higher than the negotiated channel_max (%d)", f.Channel, r.channelMax)
}

// heartbeat validates a heartbeat frame, which needs no other handling.
func heartbeat(f *wire.Frame) *fault {
	if f.Channel != 0 {
		return refuse(core.CodeUnexpectedFrame, 0, "heartbeat on channel %d", f.Channel)
	}
	if len(f.Payload) > 0 {
		return refuse(core.CodeFrameError, 0, "heartbeat with a payload of %d bytes", len(f.Payload))
	}
	return nil
}

func (r *receiver) closingFrame(f *wire.Frame) *fault {
	if f.Type != wire.FrameMethod || f.Channel != 0 {
		return nil
	}
	switch frameMethod(f) {
	case wire.IDConnectionCloseOk:
		r.phase = finished
	case wire.IDConnectionClose:
		// Both sides sent connection.close at once. Nothing may follow the broker's, so it serves as the
		// reply.
		r.phase = finished
	}
	if r.phase == finished && r.session != nil {
		r.session.Answered()
	}
	return nil
}

func frameMethod(f *wire.Frame) wire.ID {
	if f.Type != wire.FrameMethod {
		return 0
	}
	id, _, _ := wire.SplitMethod(f.Payload)
	return id
}

// connectionFrame handles a frame on channel 0 of an open connection.
func (r *receiver) connectionFrame(f *wire.Frame) *fault {
	if f.Type != wire.FrameMethod {
		return refuse(core.CodeUnexpectedFrame, 0, "type %d on channel 0", f.Type)
	}
	id, args, ok := wire.SplitMethod(f.Payload)
	if !ok {
		return noMethod(f)
	}
	m := wire.New(id)
	if m == nil {
		return refuse(core.CodeCommandInvalid, id, "unimplemented method")
	}
	if fault := decode(m, args); fault != nil {
		return fault
	}
	switch m := m.(type) {
	case *wire.ConnectionClose:
		r.blocked.closing = m
		for _, ch := range r.blocked.channels {
			ch.waits.hurry()
		}
		r.closeLate()
	case *wire.ConnectionUpdateSecret:
		if err := r.world.Refresh(string(m.NewSecret)); err != nil {
			return refuse(core.CodeNotAllowed, id, "%v", err)
		}
		r.answerConnection(&wire.ConnectionUpdateSecretOk{})
	case *wire.ConnectionCloseOk:
		return refuse(core.CodeCommandInvalid, id, "connection.close-ok without a connection.close")
	case *wire.AccessRequest:
		r.answerConnection(&wire.AccessRequestOk{Ticket: 1})
	default:
		return refuse(core.CodeChannelError, id, "unexpected method in connection state %s", r.phase)
	}
	return nil
}

// closedByClient ends the session in good order. It replies with close-ok once everything that the
// connection sent is durable, and with a close of its own if that is not known.
func (r *receiver) closedByClient(m *wire.ConnectionClose) {
	r.log.Debug("client closed the connection", "code", m.ReplyCode, "text", m.ReplyText)
	var reply any = &wire.ConnectionCloseOk{}
	if r.session != nil {
		r.readers.CloseAll(r.session)
		if why, ok := errors.AsType[*session.Error](r.session.Close()); ok {
			reply = brokerClose{why}
		}
	}
	r.shared.ClosedByClient.Store(true)
	r.out.Notify(reply)
	r.phase = finished
}

func noMethod(f *wire.Frame) *fault {
	return refuse(core.CodeFrameError, 0, "type %d, all octets = <<%x>>: unknown_frame", f.Type, f.Payload)
}

// decode reads a method's arguments. Truncated arguments are a syntax error. Trailing bytes mean a
// wrong length field, and are a frame error.
func decode(m wire.Method, args []byte) *fault {
	switch err := m.Decode(args); {
	case errors.Is(err, wire.ErrTrailing):
		return refuse(core.CodeFrameError, m.ID(), "%s: %v", m.ID(), err)
	case err != nil:
		return refuse(core.CodeSyntaxError, m.ID(), "%s: %v", m.ID(), err)
	}
	return nil
}

// checkTable validates the field table of a method.
func checkTable(id wire.ID, table []byte) *fault {
	if err := message.Check(table); err != nil {
		return refuse(core.CodeSyntaxError, id, "%s: %v", id, err)
	}
	return nil
}

// refusal converts a session's error to an error that closes the connection, and names method id as
// its cause.
func refusal(err error, id wire.ID) *fault {
	if e, ok := errors.AsType[*session.Error](err); ok {
		return &fault{code: e.Code, text: e.Text, id: id, hard: true, named: e.Named}
	}
	return &fault{code: core.CodeInternalError, text: err.Error(), id: id, hard: true}
}

// clientInfo holds the client's properties and capabilities.
type clientInfo struct {
	properties                 message.Table // kept only until the client is attached
	shown                      []byte        // the encoded properties for listings
	omitted                    bool          // shown lacks some properties
	name                       string
	ticket                     string // kept until connection.open, if it has replaced the login
	authenticationFailureClose bool
	consumerCancelNotify       bool
	connectionBlocked          bool
}
