package mqtt

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// sender turns the state machine's events into packets.
type sender struct {
	*connection
	terms
	session *session.Session // nil before the CONNACK
	closed  bool
	buf     []byte
	failed  error // the first error of a write
	socket  socketWatch

	subscriptions subscriptions
	reasons       []byte      // of the SUBACK or UNSUBACK that is being collected
	refusal       *wire.Error // the most serious error among reasons

	subscribing bool            // the last reply was for a filter of a SUBSCRIBE
	afterSuback []session.Event // deliveries that wait for the SUBACK that is being collected

	history history
	// mustRecord is set if a crash must not lose the attempts in flight: after a change of the
	// subscriptions, and for a shared subscription's QoS 2 delivery.
	mustRecord bool

	held      []session.Event   // deliveries that wait for room in the client's window
	aliasOf   map[string]uint16 // by topic
	scratch   *outgoing         // nil while the connection is idle
	unawaited []uint64          // tags of the deliveries that the sender itself must settle
	reports   endpoint.Reports
	traced    endpoint.Traced
}

// Send implements endpoint.Sender. It reports a failed write only through Closed. An error would
// close the socket, and discard the last packets of a client that has left without reading.
func (s *sender) Send(events []session.Event, notices []endpoint.Notice) error {
	frontend.Merge(events, notices, s.events, s.notice)
	s.flush()
	if s.failed == nil {
		s.traced.Written()
	} else {
		s.keepUnwritten()
	}
	s.settleUnawaited()
	return nil
}

func (s *sender) flush() {
	if s.mustRecord {
		s.recordAttempts()
	}
	s.socket.setWriting(true)
	s.buf, s.failed = s.reports.WriteOut(s, s.buf, s.failed)
	s.socket.setWriting(false)
}

func (s *sender) events(events []session.Event) {
	for i := 0; i < len(events) && !s.closed && s.failed == nil; i++ {
		s.event(&events[i])
	}
}

func (s *sender) notice(notice any) {
	if s.closed || s.failed != nil {
		return
	}
	switch x := notice.(type) {
	case terms:
		s.terms = x
	case accepted:
		s.accept(x)
	case pong:
		s.buf = wire.AppendHeader(s.buf, wire.Pingresp, 0)
	case wake:
		s.answerPublishes(0, nil)
		s.answerRequests(nil)
		s.deliverAfterSuback()
		s.deliverHeld()
	case strayPubrec:
		s.answerStrayPubrec(uint16(x))
	case *wire.Error:
		s.close(x)
	case *session.Error:
		s.close(errorOf(x))
	}
}

func (s *sender) event(e *session.Event) {
	switch e.Kind {
	case core.EffectDelivered:
		s.deliverOrHold(e)
	case core.EffectConfirmed:
		s.answerPublishes(e.Count, nil)
	case core.EffectNacked:
		s.answerPublishes(e.Count, nackError(e))
	case core.EffectReply:
		s.reply(e)
	case core.EffectRefused:
		s.close(errorOf(&session.Error{Code: e.Code, Text: e.Text}))
	case core.EffectConsumerCancelled:
		s.close(wire.Errorf(wire.Administrative, "queue '%s' was deleted: connect again", e.Name))
	}
}

func (s *sender) reply(e *session.Event) {
	switch e.Command {
	case entry.KindHandshake:
		s.answerHandshake(e)
	case entry.KindSubscribe, entry.KindUnsubscribe:
		s.subscribing = e.Command == entry.KindSubscribe
		s.mustRecord = true
		s.answerRequests(e)
		s.deliverAfterSuback()
	case entry.KindSubscriberOpen, entry.KindSubscriberSent:
		if state, err := e.SubscriberState(); err != nil {
			s.close(wire.Errorf(wire.Unspecified, "cannot read the session's state: %v", err))
		} else {
			s.opened <- &state
		}
	}
}

// accept sends the CONNACK, and repeats the PUBRELs that the client has not answered.
func (s *sender) accept(x accepted) {
	s.session = x.session
	s.history = history{begun: x.state.Begun, unsent: x.state.Unsent, owed: s.session.Grant().InFlight}
	s.socket.start(s.session.ReportSlow)
	present := byte(0)
	if s.session.Grant().State != core.StateNew && s.version > wire.V31 {
		present = 1
	}
	s.appendPacket(wire.Connack, []byte{present, byte(wire.Success)}, x.properties, nil)
	for _, sub := range slices.Concat(x.state.Subscriptions, x.state.Broken) {
		s.subscriptions.put(sub)
		s.session.Subscribed(&sub)
	}
	for _, id := range x.state.Incomplete {
		s.track(id, delivery{awaits: wire.Pubcomp})
		s.appendAck(wire.Pubrel, id, nil)
	}
}

// appendPacket encodes a packet with properties between head and tail. It leaves out each property
// that would make the packet too large for the client, so list begins with the most important one.
// If the packet is too large even without properties, the connection ends.
func (s *sender) appendPacket(t wire.Type, head []byte, list wire.Properties, tail []byte) {
	fits := func(list wire.Properties) bool {
		n := len(head) + list.Size(s.version) + len(tail)
		return 1+wire.VarintSize(n)+n <= s.packetBytes
	}
	if !fits(list) {
		list = list.Fitting(fits)
	}
	if !fits(list) {
		s.close(wire.Errorf(wire.TooLarge, "a reply exceeds the client's Maximum Packet Size of %d bytes", s.packetBytes))
		return
	}
	s.buf = wire.AppendHeader(s.buf, t, len(head)+list.Size(s.version)+len(tail))
	s.buf = append(list.Append(append(s.buf, head...), s.version), tail...)
}

// explanation returns the properties with which an acknowledgement reports err, which may be nil.
func (s *sender) explanation(err *wire.Error) (list wire.Properties) {
	if err == nil || err.Text == "" || !s.explains {
		return nil
	}
	return list.WithText(wire.ReasonString, err.Text)
}

// close tells the client why its connection ends, as far as its version can, and stops the
// receiver. It also logs the reason, which clients before MQTT 5.0 never learn.
func (s *sender) close(err *wire.Error) {
	if s.closed {
		return
	}
	s.closed = true
	level := slog.LevelInfo
	if err.Reason == wire.Unavailable || err.Reason == wire.ShuttingDown { // concerns all clients of a node at once
		level = slog.LevelDebug
	}
	s.Log().Log(context.Background(), level, "closing an MQTT connection", "client_id", s.Info().ClientID, "reason", err.Text)
	if s.version == wire.V5 {
		s.appendClose(err)
	} else if code, ok := err.Reason.ReturnCode(); ok && s.session == nil {
		s.appendPacket(wire.Connack, []byte{0, code}, nil, nil)
	}
	defer close(s.opened)
	if s.Status().Parting.Load() && s.session != nil {
		return
	}
	s.Status().Closing.Store(true)
	s.Call(func() { s.finished = true })
}

// appendClose encodes the CONNACK or DISCONNECT with which MQTT 5.0 reports an error.
func (s *sender) appendClose(err *wire.Error) {
	reason := err.Reason
	list := wire.Properties(nil).WithText(wire.ReasonString, err.Text)
	if reason == wire.Unavailable || reason == wire.ShuttingDown {
		if hosts := s.hosts(); len(hosts) > 0 {
			list = list.WithText(wire.ServerReference, strings.Join(hosts, " "))
			if reason == wire.Unavailable {
				reason = wire.UseAnotherServer
			}
		}
	}
	if s.session != nil {
		if reason == wire.Unavailable { // not allowed in a DISCONNECT
			reason = wire.Administrative
		}
		s.appendPacket(wire.Disconnect, []byte{byte(reason)}, list, nil)
		return
	}
	switch reason { // these are not allowed in a CONNACK
	case wire.ShuttingDown:
		reason = wire.Unavailable
	case wire.TakenOver, wire.ConnectTimeExceeded, wire.Administrative:
		reason = wire.Unspecified
	}
	s.appendPacket(wire.Connack, []byte{0, byte(reason)}, list, nil)
}

// hosts returns the other hosts at which the client can connect, without their AMQP ports.
func (s *sender) hosts() (list []string) {
	if s.opts.Referrals == nil {
		return nil
	}
	for _, address := range s.opts.Referrals() {
		if host := address[:max(strings.LastIndexByte(address, ':'), 0)]; host != "" && !slices.Contains(list, host) {
			list = append(list, host)
		}
	}
	return list
}

// Heartbeat implements endpoint.Sender. It runs only while the socket is not read.
func (s *sender) Heartbeat() error {
	s.notice(pong{})
	s.flush()
	return nil
}

// Report implements endpoint.Sender.
func (s *sender) Report(all bool) (left bool) { return s.reports.Tell(all, s.session) }

// Rest implements endpoint.Sender.
func (s *sender) Rest() {
	s.buf = nil
	s.scratch = nil
	s.unawaited = nil
	for i := range s.held { // a record keeps its whole log entry in memory, and can be read again
		s.held[i].Record = nil
	}
}

// Closed implements endpoint.Sender.
func (s *sender) Closed() bool { return s.closed || s.failed != nil }
