package v10

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// The encoded outcomes that publishers receive.
var (
	accepted = wire.Append(nil, &wire.Accepted{})
	released = wire.Append(nil, &wire.Released{})
)

// rejection caches the encoded outcome for messages that a queue refuses. RabbitMQ's client
// libraries pass its error's Info to the application.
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
	r.queue = queue
	r.state = wire.Append(nil, &wire.Rejected{Error: wire.Append(nil, &e)})
	return r.state
}

// outcomes is a range of transfers with the same outcome, whose disposition has not been sent yet.
type outcomes struct {
	session     *outSession
	first, last uint32
	state       []byte
	second      bool // the publisher settles first
}

// answer gives a publisher's next n messages the outcome that the state machine decided, and renews
// the link's credit.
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
		n -= r.count
		if !r.settled {
			s.outcome(l, r.first, r.first+r.count-1, state)
		}
	}
}

// outcome queues a disposition, and merges it with the pending one if their ranges are adjacent.
func (s *sender) outcome(l *outLink, first, last uint32, state []byte) {
	o := &s.outcomes
	// A range must not wrap around, because some clients cannot iterate over that.
	if o.session == l.session && o.second == l.second && &o.state[0] == &state[0] && first == o.last+1 && first != 0 {
		o.last = last
		return
	}
	s.tellOutcomes()
	*o = outcomes{l.session, first, last, state, l.second}
}

// tellOutcomes encodes the pending disposition. Call it before encoding a frame that must not
// overtake it.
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

// grant renews a publisher's credit once a tenth of it is used, or at once if now is set. A blocked
// publisher gets no new credit.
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
	l.granted.Store(highest) // stored before the client can use the credit
	s.flow(l.session, &wire.Flow{
		Handle:        wire.Some(l.handle),
		DeliveryCount: wire.Some(l.initial + uint32(received)),
		LinkCredit:    wire.Some(uint32(highest - min(received, highest))),
	})
}

// tellReleased tells a consumer that has timed out that its deliveries are released. They stay
// unsettled, because the client's settlement makes the state machine resume the consumer.
func (s *sender) tellReleased(l *outLink) {
	var ids answers
	l.session.deliveries.each(l.channel, func(id uint32) { ids.add(id, l.channel) })
	for _, x := range ids.runs[l.channel] {
		s.frame(wire.TypeAMQP, l.session.channel, &wire.Disposition{First: x.First, Last: x.Last, State: released})
		s.room()
	}
}
