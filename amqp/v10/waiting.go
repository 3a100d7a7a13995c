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
	// heldBytes is how much of the deliveries' records is kept. Further ones are read again when their
	// turn comes.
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
	if l.ended {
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
	if question == nil && e.Kind == core.EffectDelivered && l.reading == nil && s.held+len(e.Record) > heldBytes {
		h.Record = nil
	}
	s.count(l, h.load(), 1)
}

// load measures entries of outSession.waiting.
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

// count adds (sign 1) or subtracts (sign -1) waiting entries of a link that has not ended.
func (s *sender) count(l *outLink, x load, sign int) {
	l.waiting.add(x, sign)
	s.held += sign * x.bytes
	s.answers += sign * x.answers
}

// letGo subtracts an entry that has left the send queue from the counters.
func (s *sender) letGo(h *held) {
	if h.link.ended {
		h.link.session.stale.add(h.load(), -1)
	} else {
		s.count(h.link, h.load(), -1)
	}
}

// silence marks a link as ended, so that nothing more is sent on it.
func (s *sender) silence(l *outLink) {
	if l.ended = true; l.reading != nil {
		s.shared.readers.End(l.channel, consumerTag)
		s.shared.readers.Forget(l.channel)
	}
	x := l.session
	if x.current.link == l {
		x.current = outgoing{}
	}
	x.stale.add(l.waiting, 1)
	s.count(l, l.waiting, -1)
	// Stale entries are skipped in their turn. Removing them for each link would be quadratic.
	if 2*x.stale.entries > len(x.waiting)-x.first || x.stale.bytes > heldBytes/4 {
		x.waiting = slices.DeleteFunc(x.waiting[x.first:], func(h held) bool { return h.link.ended })
		x.first = 0
		x.stale = load{}
	}
}

// asked handles the state machine's answer to the oldest question about a consumer's credit.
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
