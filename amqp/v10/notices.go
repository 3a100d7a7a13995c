package v10

import (
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

// notice is an action that the receiver queues for the sender, in order with the state machine's
// events.
type notice interface{ send(*sender) }

// caller receives the state machine's events for a channel that serves a transaction or a
// management request instead of a link.
type caller interface {
	hear(*sender, *session.Event)
}

type (
	// rawNotice sends raw bytes: a protocol header.
	rawNotice string
	// frameNotice sends one frame.
	frameNotice struct {
		kind    byte
		channel uint16
		body    wire.Composite
	}
	// closeNotice is the last frame of the connection.
	closeNotice struct{ body *wire.Close }
	// beginNotice makes the writing goroutine reply to the client's begin frame.
	beginNotice struct {
		channel uint16
		window  uint32
		*counts
	}
	// endNotice ends a session, after an error or in reply to the client's end.
	endNotice struct {
		channel uint16
		fault   *fault
	}
	// windowNotice passes on the client's incoming window from a flow frame.
	windowNotice struct {
		channel uint16
		next    wire.Uint
		window  uint32
		echo    bool
	}
	// incomingNotice renews the broker's incoming window from transfer id next, or closes it if shut
	// is set.
	incomingNotice struct {
		channel uint16
		next    uint32
		shut    bool
	}
	// attachNotice registers a link with the writing goroutine, which sends the broker's attach frame
	// (answer) once the state machine has set the link up.
	attachNotice struct {
		session uint16
		*link
		answer *wire.Attach
	}
	// detachNotice says how a link ends, once the state machine has closed its channel.
	detachNotice struct {
		*link
		closed bool
		fault  *fault
	}
	// creditQuestion tells the sender how to handle the state machine's next reply about a consumer's
	// credit.
	creditQuestion struct {
		*link
		drain   bool               // the client waits for the end of a drain
		settles []wire.Disposition // dispositions to send instead of a flow frame
		active  []byte             // encoded properties for the flow frame
	}
	// limitNotice passes on the client's credit for responses from /management.
	limitNotice struct {
		*link
		limit       uint64
		drain, echo bool
	}
	// callNotice registers the handler for the events of a channel that belongs to no link.
	callNotice struct {
		channel uint16
		caller  caller
	}
	// creditNotice sends a publisher its link credit. A nil link means all publishers.
	creditNotice struct{ *link }
)

func (n callNotice) send(s *sender) { s.calls[n.channel] = n.caller }

// hangUp unregisters the event handler of a transaction's or management request's channel, and
// frees the channel number.
func (s *sender) hangUp(channel uint16) {
	delete(s.calls, channel)
	s.shared.release(channel)
}

func (n rawNotice) send(s *sender)   { s.buf = append(s.buf, n...) }
func (n frameNotice) send(s *sender) { s.frame(n.kind, n.channel, n.body) }
func (n closeNotice) send(s *sender) {
	s.tellOutcomes()
	s.frame(wire.TypeAMQP, 0, n.body)
	s.closed = true
}

func (n beginNotice) send(s *sender) {
	x := &outSession{channel: n.channel, window: int64(n.window), counts: n.counts, links: map[uint16]*outLink{}}
	s.sessions[n.channel] = x
	s.frame(wire.TypeAMQP, n.channel, &wire.Begin{
		RemoteChannel:  wire.Some(uint32(n.channel)),
		NextOutgoingID: x.next,
		IncomingWindow: windowFrames,
		OutgoingWindow: windowMax,
		HandleMax:      handleMax,
	})
}

func (n endNotice) send(s *sender) {
	s.tellOutcomes()
	if x := s.sessions[n.channel]; x != nil {
		for _, l := range x.links {
			s.silence(l)
		}
	}
	delete(s.sessions, n.channel)
	s.frame(wire.TypeAMQP, n.channel, &wire.End{Error: encoded(n.fault)})
}

func (n windowNotice) send(s *sender) {
	x := s.sessions[n.channel]
	if x == nil {
		return
	}
	if n.next.Set && int32(n.next.Value-x.next) > 0 {
		s.call(func(r *receiver) { r.overrun(n.channel, x.counts, n.next.Value) })
		return
	}
	x.window = int64(int32(n.next.Or(0) + n.window - x.next))
	if n.window > 1<<31-1 {
		x.window = 1<<31 - 1
	}
	s.pump(x)
	if n.echo {
		s.flow(x, &wire.Flow{})
	}
}

func (n incomingNotice) send(s *sender) {
	if x := s.sessions[n.channel]; x != nil {
		x.told.Store(n.next)
		x.shut = n.shut
		s.flow(x, &wire.Flow{})
	}
}

func (n attachNotice) send(s *sender) {
	l := &outLink{link: n.link, session: s.sessions[n.session], answer: n.answer}
	if l.browses {
		l.browsing = &browsing{linkCredit: linkCredit{s: s, l: l}}
	}
	s.links[n.channel], l.session.links[n.channel] = l, l
}

func (n detachNotice) send(s *sender) {
	if l := s.links[n.channel]; l != nil && l.link == n.link {
		l.end = &wire.Detach{Handle: n.handle, Closed: n.closed, Error: encoded(n.fault)}
	}
}

func (n creditQuestion) send(s *sender) {
	if l := s.links[n.channel]; l != nil && l.link == n.link {
		l.questions = append(l.questions, n)
	}
}

func (n creditNotice) send(s *sender) {
	tell := func(l *outLink) {
		if l.publisher && l.answer == nil && !l.ended {
			s.grant(l, true)
		}
	}
	if n.link == nil {
		for _, l := range s.links {
			tell(l)
		}
	} else if l := s.links[n.channel]; l != nil && l.link == n.link {
		tell(l)
	}
}
