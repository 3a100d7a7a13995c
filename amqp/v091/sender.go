package v091

import (
	"io"
	"log/slog"
	"net"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// outChannel is the sender's state of a channel.
type outChannel struct {
	// muted is set once channel.close has been sent. The channel's events are then dropped until
	// the state machine reopens it.
	muted     bool
	leftOut   bool   // deliveries are left out, because the client has closed the channel and would discard them
	confirmed uint64 // the number of the last publish confirmed since the channel was opened
	highest   uint64 // highest tag sent to a named session
	sent      uint64 // highest tag of a queue's delivery
	pending   uint32 // confirms not yet encoded; one basic.ack covers them all

	// An exact session also needs these.
	ended    bool // close-ok was sent, so the channel needs no memo
	outdated bool // the channel is in exactOutput.changed
}

// socket is the destination of a sender.
type socket interface {
	io.Writer
	io.ReaderFrom
}

// sender encodes the state machine's events and the connection's own replies (notices) as frames.
// It belongs to the writing goroutine.
type sender struct {
	log      *slog.Logger
	shared   *shared
	session  func() endpoint.Session
	hosts    func() []string
	hostsTLS bool
	announce func(queue string, properties, body []byte) // publishes the broker's own message
	w        socket
	// wholeFrames is set for WebSocket, where each write is a message, and some clients cannot join the parts of a frame.
	wholeFrames bool

	buf []byte
	err error // the first write error
	// ahead is the output for the next vectored write: the encoded frames in buf[:aheadEnd],
	// interleaved with large bodies that total aheadBodies bytes. The bodies are written from the
	// log's memory, without a copy.
	ahead                 net.Buffers
	aheadEnd, aheadBodies int

	channels []outChannel // indexed by channel number
	dirty    []uint16     // channels with pending confirms
	advanced []uint16     // channels of a named session whose highest tag the receiver lacks
	reports  endpoint.Reports
	traced   endpoint.Traced
	readers  *endpoint.Readers
	grant    *session.Grant
	exact    *exactOutput // nil unless the client has asked for an exact session
	toSettle uint64       // deliveries encoded that the client must settle
	closed   bool         // connection.close or close-ok was the last frame
	blocked  bool         // connection.blocked was sent, and no connection.unblocked since

	*outgoing // nil before the first message, and while the connection is idle
	ack       wire.BasicAck
}

// outgoing is scratch space for the message being sent. Its slices keep the message's whole log
// entry in memory.
type outgoing struct {
	record message.Record
	head   wire.BasicDeliver
	got    wire.BasicGetOk
}

func newSender(
	opts *endpoint.Options, log *slog.Logger, sh *shared,
	s func() endpoint.Session, announce func(string, []byte, []byte), w socket,
) *sender {
	return &sender{log: log, shared: sh, session: s, hosts: opts.Hosts, hostsTLS: opts.HostsUseTLS, announce: announce, w: w}
}

func (s *sender) channel(number uint16) *outChannel {
	if int(number) >= len(s.channels) {
		s.channels = append(s.channels, make([]outChannel, int(number)+1-len(s.channels))...)
	}
	return &s.channels[number]
}

// Send encodes the state machine's events and the connection's own replies in order, and writes
// them.
func (s *sender) Send(events []session.Event, notices []endpoint.Notice) error {
	if s.grant == nil {
		s.grant = s.shared.grant.Load()
	}
	frontend.Merge(events, notices, s.events, s.notice)
	s.confirmAll()
	if s.exact != nil {
		s.markIfDue()
	}
	s.shared.delivered.Store(s.toSettle) // before the client can settle them
	s.write()
	return s.err
}

func (s *sender) events(events []session.Event) {
	if s.exact != nil {
		s.exactEvents(events)
		return
	}
	for i := 0; i < len(events) && !s.closed; i++ {
		s.event(&events[i])
	}
}

// tellTags passes each channel's highest encoded delivery tag to the reading goroutine, before the
// client can acknowledge it.
func (s *sender) tellTags() {
	if len(s.advanced) > 0 {
		s.shared.tags.advance(s.channels, s.advanced)
		s.advanced = s.advanced[:0]
	}
}

// write writes the encoded frames to the socket.
func (s *sender) write() {
	s.tellTags()
	if s.ahead != nil {
		if s.ahead = append(s.ahead, s.buf[s.aheadEnd:]); s.err == nil {
			var n int64
			n, s.err = s.w.ReadFrom(&s.ahead)
			s.reports.Wrote(int(n), s.err)
		}
		s.buf = s.buf[:0]
		s.ahead = nil
		s.aheadEnd = 0
		s.aheadBodies = 0
	}
	if s.buf, s.err = s.reports.WriteOut(s.w, s.buf, s.err); s.err == nil {
		s.traced.Written()
	}
}

func (s *sender) room() {
	if len(s.buf)+s.aheadBodies >= endpoint.WriteBytes {
		s.write()
	}
}

// Rest releases the buffer and the last message.
func (s *sender) Rest() {
	s.buf = nil
	s.outgoing = nil
}

// Closed reports whether connection.close or close-ok was sent.
func (s *sender) Closed() bool { return s.closed }

// Report reports written deliveries to the state machine.
func (s *sender) Report(all bool) (left bool) { return s.reports.Tell(all, s.session()) }

// Heartbeat sends a heartbeat frame.
func (s *sender) Heartbeat() error {
	if !s.closed {
		s.buf = wire.AppendHeartbeat(s.buf)
		if s.exact != nil {
			s.mark()
		}
		s.write()
	}
	return s.err
}

// method appends a method frame, after the pending confirms of its channel.
func (s *sender) method(channel uint16, m wire.Method) {
	s.confirm(channel)
	s.buf = wire.AppendMethod(s.buf, channel, m)
	s.room()
}

// notice sends a frame that originates in the connection itself, not in the state machine.
func (s *sender) notice(frame any) {
	if s.closed {
		return
	}
	m, ok := frame.(wire.Method)
	if !ok {
		s.exactNotice(frame)
		return
	}
	if s.exact != nil {
		s.exact.unmarked++
	}
	switch m.(type) {
	case *wire.ConnectionBlocked:
		s.blocked = true
	case *wire.ConnectionUnblocked:
		s.blocked = false
	case *wire.ConnectionClose, *wire.ConnectionCloseOk:
		if s.blocked { // aio-pika never recovers from the close of a blocked connection
			s.method(0, &wire.ConnectionUnblocked{})
			s.blocked = false
		}
		s.confirmAll()
		if s.exact != nil {
			s.mark()
		}
		s.buf = wire.AppendMethod(s.buf, 0, m)
		s.closed = true
		return
	}
	s.method(0, m)
}

func (s *sender) closeChannel(number uint16, m wire.Method) {
	c := s.channel(number)
	if c.muted {
		return
	}
	s.reports.Fail(number, s.session(), s.write)
	s.method(number, m)
	c.muted = true
}

// event encodes an event of the state machine.
func (s *sender) event(e *session.Event) {
	c := s.channel(e.Channel)
	if e.Kind == core.EffectReading {
		s.readers.Change(e, s.session(), c.sent, nil)
		return
	}
	if c.muted && !opens(e) {
		if e.NoAck {
			s.reports.LeaveOut(e.Channel)
		}
		return
	}
	switch e.Kind {
	case core.EffectDelivered:
		s.delivered(e, c)
	case core.EffectConfirmed:
		if c.pending == 0 {
			s.dirty = append(s.dirty, e.Channel)
		}
		c.pending += e.Count
	case core.EffectNacked:
		s.confirm(e.Channel)
		c.confirmed += uint64(e.Count)
		s.method(e.Channel, &wire.BasicNack{DeliveryTag: c.confirmed, Multiple: e.Count > 1})
	case core.EffectReturned:
		s.returned(e)
	case core.EffectGot:
		s.gotten(e, c)
	case core.EffectGetEmpty:
		s.method(e.Channel, &wire.BasicGetEmpty{})
	case core.EffectReply:
		s.reply(e, c)
	case core.EffectStatus:
		s.status(e)
	case core.EffectRefused:
		s.refused(e)
	case core.EffectTimedOut:
		s.timedOut(e)
	case core.EffectConsumerCancelled:
		if s.shared.cancelNotify.Load() {
			s.method(e.Channel, &wire.BasicCancel{ConsumerTag: e.Name, NoWait: true})
		}
	}
}

// confirm encodes a channel's pending confirms, so that the next frame cannot overtake them.
func (s *sender) confirm(number uint16) {
	if int(number) >= len(s.channels) {
		return
	}
	c := &s.channels[number]
	if c.pending == 0 {
		return
	}
	c.confirmed += uint64(c.pending)
	s.ack = wire.BasicAck{DeliveryTag: c.confirmed, Multiple: c.pending > 1}
	c.pending = 0
	s.buf = wire.AppendMethod(s.buf, number, &s.ack)
}

func (s *sender) confirmAll() {
	for _, number := range s.dirty {
		s.confirm(number)
	}
	s.dirty = s.dirty[:0]
}

// timedOut reports a consumer whose deliveries were requeued. As in RabbitMQ, a client that would get
// no basic.cancel loses the channel instead.
func (s *sender) timedOut(e *session.Event) {
	frontend.LogTimeout(s.log, e)
	if !s.shared.cancelNotify.Load() {
		s.refused(e)
	}
}

// refused closes the channel, or the connection if the code is a hard error.
func (s *sender) refused(e *session.Event) {
	f := &fault{code: e.Code, text: e.Text, id: methodOf[e.Command]}
	if e.Command == entry.KindSettle {
		f.id = settledBy(e.Outcome)
	}
	if e.Code.Hard() || e.Channel == 0 {
		s.shared.Closing.Store(true)
		s.notice(connectionClose(f))
		return
	}
	s.shared.failed.add(e.Channel)
	s.shared.answers.drop(e.Channel)
	s.closeChannel(e.Channel, channelClose(f))
}
