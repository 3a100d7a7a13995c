package v10

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// The outcomes that publishers are told.
var (
	accepted = wire.Append(nil, &wire.Accepted{})
	released = wire.Append(nil, &wire.Released{})
)

// rejection is the outcome of messages that a queue refuses; a client of RabbitMQ's tells its
// program what Info says.
type rejection struct {
	queue string
	state []byte
}

func (r *rejection) by(queue string) []byte {
	if r.state != nil && r.queue == queue {
		return r.state
	}
	e := wire.Error{
		Condition:   preconditionFailed,
		Description: "the message is older than the deduplication window, so it may be a duplicate",
	}
	if queue != "" {
		e = wire.Error{Condition: limitExceeded, Description: fmt.Sprintf("queue '%s' exceeded maximum length", queue), Info: amqp10.Map{
			{Key: amqp10.Symbol("queue"), Value: queue}, {Key: amqp10.Symbol("reason"), Value: amqp10.Symbol("maxlen")},
		}}
	}
	r.queue, r.state = queue, wire.Append(nil, &wire.Rejected{Error: wire.Append(nil, &e)})
	return r.state
}

// outcomes is a run of transfers with one outcome that the client was not told yet.
type outcomes struct {
	session     *outSession
	first, last uint32
	state       []byte
	second      bool // the publisher settles first
}

// answer takes the machine's word for the next n messages of a publisher.
func (s *sender) answer(l *outLink, n uint32, state []byte) {
	l.answered += uint64(n)
	if l.returned && n > 0 && l.queue != "" {
		s.refuse(l, refuse(resourceDeleted, "queue '%s' was deleted", l.queue))
		return
	}
	if l.returned && n > 0 {
		l.returned = false
		s.settle(l, 1, released)
		n--
	}
	s.settle(l, n, state)
	s.grant(l, false)
}

func (s *sender) settle(l *outLink, n uint32, state []byte) {
	for n > 0 {
		r := l.unsettled.take(n)
		if r.count == 0 {
			return
		}
		if n -= r.count; !r.settled {
			s.outcome(l, r.first, r.first+r.count-1, state)
		}
	}
}

// outcome joins what follows what is not told yet.
func (s *sender) outcome(l *outLink, first, last uint32, state []byte) {
	o := &s.outcomes
	// some clients do not count over the end
	if o.session == l.session && o.second == l.second && &o.state[0] == &state[0] && first == o.last+1 && first != 0 {
		o.last = last
		return
	}
	s.tellOutcomes()
	*o = outcomes{l.session, first, last, state, l.second}
}

// tellOutcomes tells the client. Callers go on to encode something that must not overtake it.
func (s *sender) tellOutcomes() {
	o := s.outcomes
	if o.session == nil {
		return
	}
	s.outcomes = outcomes{}
	s.frame(wire.TypeAMQP, o.session.channel, &wire.Disposition{
		Receiver: true,
		First:    o.first,
		Last:     wire.Some(o.last),
		Settled:  !o.second,
		State:    o.state,
	})
}

// grant gives a publisher credit: when a tenth of it is used up, or at once. While publishers have
// to wait it gets none.
func (s *sender) grant(l *outLink, now bool) {
	highest := l.answered + creditMax
	granted := l.granted.Load()
	received := l.received.Load()
	if s.shared.Blocked.Load() {
		highest = granted
	}
	if !now && highest-granted < creditMax/10 {
		return
	}
	l.granted.Store(highest) // before the client can use it
	s.flow(l.session, &wire.Flow{
		Handle:        wire.Some(l.handle),
		DeliveryCount: wire.Some(l.initial + uint32(received)),
		LinkCredit:    wire.Some(uint32(highest - min(received, highest))),
	})
}
