package v10

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// Limits on the data that one connection queues while its sessions' windows are closed. The state
// machine limits the number of queued deliveries, since it learns which were written.
const (
	// heldBytes limits the message bytes that are kept in memory for deliveries that wait for the
	// client's window. Further messages are read again when they are sent.
	heldBytes = 4 << 20
	// answersMax limits the flow replies that are queued after deliveries.
	answersMax = 10000
)

// held is an entry of a session's send queue: a delivery, or a flow reply that must follow earlier
// deliveries.
type held struct {
	session.Event
	link     *outLink
	question *creditQuestion // the request that a flow reply answers; nil for a delivery
}

// free reports whether a delivery can be sent at once: nothing is queued, and the window is open.
func (x *outSession) free() bool {
	return x.window > 0 && x.current.link == nil && x.first == len(x.waiting)
}

// hold queues a delivery or a flow reply in its session, and sends as much as the window allows.
func (s *sender) hold(l *outLink, question *creditQuestion, e *session.Event) {
	x := l.session
	if l.ended || s.discards(l, e) {
		return
	}
	if question == nil && x.free() {
		if !s.sendCached(l, e) && s.start(x, l, e) {
			s.pump(x)
		}
		return
	}
	s.enqueue(l, question, e)
	if question != nil && s.answers > answersMax {
		s.refuse(l, refuse(limitExceeded, "%d replies to flow frames wait for the client's session window: open the window", answersMax))
		return
	}
	s.pump(x)
}

// enqueue appends a delivery or a flow reply to its session's send queue.
func (s *sender) enqueue(l *outLink, question *creditQuestion, e *session.Event) {
	x := l.session
	x.waiting = append(x.waiting, held{*e, l, question})
	h := &x.waiting[len(x.waiting)-1]
	if question == nil && e.Kind == core.EffectDelivered && l.stream == nil && s.remote == nil && s.held+len(e.Record) > heldBytes {
		h.Record = nil
	}
	s.count(l, h.load(), 1)
}

// load is the size of a send queue's contents: the numbers of entries, bytes and flow replies.
type load struct{ entries, bytes, answers int }

func (a *load) add(b load, sign int) {
	a.entries += sign * b.entries
	a.bytes += sign * b.bytes
	a.answers += sign * b.answers
}

func (h *held) load() load {
	x := load{entries: 1, bytes: len(h.Record)}
	if h.question != nil {
		x.answers = 1
	}
	return x
}

// count adds (sign 1) or subtracts (sign -1) a live link's queued deliveries and flow replies in
// the totals that limit the send queues.
func (s *sender) count(l *outLink, x load, sign int) {
	l.waiting.add(x, sign)
	s.held += sign * x.bytes
	s.answers += sign * x.answers
}

// letGo subtracts a delivery or flow reply that has left the send queue from the totals that limit
// the queue.
func (s *sender) letGo(h *held) {
	if h.link.ended {
		h.link.session.stale.add(h.load(), -1)
	} else {
		s.count(h.link, h.load(), -1)
	}
}

// silence marks a link as ended, so that nothing more is sent on it.
func (s *sender) silence(l *outLink) {
	if l.ended = true; l.stream != nil {
		s.shared.readers.End(l.channel, consumerTag)
		s.shared.readers.Forget(l.channel)
	}
	x := l.session
	if x.current.link == l {
		s.begun -= x.current.waits
		x.current = outgoing{}
	}
	x.stale.add(l.waiting, 1)
	s.count(l, l.waiting, -1)
	// The queued deliveries of an ended link are skipped when they reach the front of the send queue.
	// Removing them for each link would take quadratic time.
	if 2*x.stale.entries > len(x.waiting)-x.first || x.stale.bytes > heldBytes/4 {
		x.waiting = slices.DeleteFunc(x.waiting[x.first:], func(h held) bool { return h.link.ended })
		x.first = 0
		x.stale = load{}
	}
}

// asked processes the state machine's reply to a consumer's oldest credit command. It sends the
// dispositions, or queues the flow frame, that waited for the reply.
func (s *sender) asked(l *outLink, e *session.Event) {
	if len(l.questions) == 0 || e.Command != entry.KindCredit {
		return
	}
	q := l.questions[0]
	if l.questions = l.questions[1:]; q.settles != nil {
		for i := range q.settles {
			s.frame(wire.TypeAMQP, l.session.channel, &q.settles[i])
		}
		return
	}
	s.hold(l, &q, e)
}
