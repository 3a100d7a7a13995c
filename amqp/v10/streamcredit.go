package v10

import (
	"math"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/expression"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

// streamCredit is the sender's state of a link that consumes a stream. The state machine only decides
// the start offset, so the link's credit is counted here.
type streamCredit struct {
	linkCredit
	remote frontend.Remote // the session that reads the stream, if it is in a sidecar
}

// linkCredit is the credit of a link whose deliveries the state machine does not count.
type linkCredit struct {
	s        *sender
	l        *outLink
	given    uint64 // deliveries so far, and credit that drains have given up
	draining bool   // the client waits for the end of a drain
}

var _ endpoint.Taker = (*streamCredit)(nil)

// read handles a core.EffectReading, which starts or ends a link's stream consumer.
func (s *sender) read(l *outLink, e *session.Event) {
	if l.stream == nil {
		l.stream = &streamCredit{linkCredit: linkCredit{s: s, l: l}}
		l.reads.Store(true)
	}
	from := s.get()
	if l.kept != nil {
		from = l.kept
	}
	if l.stream.remote, _ = from.(frontend.Remote); l.kept != nil && s.remote == nil {
		from = terminusSession{from}
	}
	if l.expressions != nil {
		from = filteringSession{from, expression.All(l.expressions), s.log}
	}
	s.shared.readers.Change(e, from, 0, l.stream)
}

// terminusSession reads a stream for a resumable link, under the link's channel in its own session.
type terminusSession struct{ endpoint.Session }

func (s terminusSession) Read(e *session.Event) session.Reader {
	own := *e
	own.Channel = terminusChannel
	return s.Session.Read(&own)
}

// left returns the credit that is not used.
func (r *linkCredit) left() uint64 {
	credit := r.l.credit.Load()
	return min(credit-min(r.given, credit), math.MaxInt32)
}

// Room implements endpoint.Taker.
func (r *streamCredit) Room() int {
	if x := r.l.session; x.free() {
		return int(min(r.left(), uint64(x.window)))
	}
	return 0
}

// Dry implements endpoint.Taker.
func (r *streamCredit) Dry() {
	if r.draining && (r.remote == nil || !r.remote.Fetches(r.l.channel)) {
		r.drained()
		r.s.write()
	}
}

// Owner implements endpoint.Taker.
func (r *streamCredit) Owner() (endpoint.Session, uint16) {
	if r.l.kept != nil {
		return r.l.kept, terminusChannel
	}
	return r.s.get(), r.l.channel
}

// sent counts a delivery against the link's credit, once its last frame has been sent.
func (r *streamCredit) sent() {
	r.given++
	if r.draining && r.left() == 0 {
		r.drained()
	}
}

// asked replies to a flow frame with echo or drain. A drain completes when the credit is used up or
// the stream has no more messages.
func (r *streamCredit) asked(drain bool) {
	switch {
	case !drain:
		r.tell(false)
	case r.left() == 0:
		r.drained()
	default:
		r.draining = true
		if r.remote != nil { // its last answer may be older than a message that was accepted before the drain
			r.remote.Recheck(r.l.channel)
		}
	}
}

func (r *linkCredit) drained() {
	r.given = max(r.given, r.l.credit.Load())
	r.draining = false
	r.tell(true)
}

func (r *linkCredit) tell(drain bool) {
	r.s.flow(r.l.session, &wire.Flow{
		Handle: wire.Some(r.l.handle), DeliveryCount: wire.Some(uint32(r.given)), LinkCredit: wire.Some(uint32(r.left())), Drain: drain,
	})
}
