package core

import (
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/internal/feature"
)

// A detach or resume changes every delivery, consumer and open transaction of a session in one
// command, because the client must find the result at once. From feature.SessionLimits on, these
// limits keep that command within its budget. Anonymous sessions never resume, so only their
// transactions are limited.

// holdings counts the deliveries and transactions of all channels of a session.
type holdings struct {
	flying    int32 // deliveries in flight
	noAck     int32 // deliveries in flight that need no settlement
	reserved  int32 // deliveries in flight that a transaction or task will settle
	pending   int32 // the weight of uncommitted publishes
	flyingMax int32 // constant; at this count deliveries start to pause
}

func (m *View) flyingMaxOf(s *session) int32 {
	if s.named() {
		return int32(m.bounds.inFlight)
	}
	return math.MaxInt32
}

// pressure says how a session's deliveries in flight compare to its limit.
type pressure uint8

const (
	belowLimit pressure = iota
	// At its limit of unsettled deliveries, a session may take a tenth more, but only for consumers
	// and channels that have none. So one greedy consumer cannot keep replies or control messages from
	// the others.
	atLimit
	reserveUsed
)

func (s *session) pressure() pressure {
	switch {
	case s.flying < s.flyingMax || !s.vhost.has(feature.SessionLimits):
		return belowLimit
	case s.flying < s.flyingMax+s.flyingMax/10:
		return atLimit
	}
	return reserveUsed
}

// pauses reports whether the session's limit on unsettled deliveries denies another one to a
// consumer or channel. held is the number that it already has.
func (s *session) pauses(held int) bool {
	p := s.pressure()
	return p == reserveUsed || (p == atLimit && held > 0)
}

// paused reports whether a consumer waits because of a drain, or of its session's limit. Owed
// deliveries are in flight already, so the limit does not stop them.
func (c *consumer) paused() bool {
	s := c.channel.session
	if s.exact() && s.transcript.stalls() {
		return true
	}
	return s.drains(c.queue) || (s.flying >= s.flyingMax && c.Owed == 0 && s.pauses(int(c.InFlight+c.Unwritten)))
}

// countFlight counts a new delivery towards its session's limit on unsettled deliveries.
func (s *session) countFlight(cx *context, noAck bool) {
	if noAck {
		s.noAck++
	}
	s.flying++
	if s.flying < s.flyingMax || !cx.has(feature.SessionLimits) {
		return
	}
	if o := &cx.work.Limits.InFlight; o.Stamp != cx.header.Stamp {
		s.vhost.noteLimit(o, "a session of user", s.User)
	}
}

// uncountFlight subtracts a delivery from its session's unsettled ones, and resumes the consumers
// that the session's limit had paused.
func (s *session) uncountFlight(cx *context, flags uint32) {
	if flags&flagNoAck != 0 {
		s.noAck--
	}
	if s.flying < s.flyingMax {
		s.flying--
		return
	}
	before := s.pressure()
	s.flying--
	if s.pressure() == before {
		return
	}
	cx.steps += len(s.channels) * stepsVisit
	for _, h := range s.channels {
		h.regainAll(cx)
	}
}

// checkGet refuses a basic.get if the session has too many unsettled deliveries, since replying
// that the queue is empty would be untrue.
func (h *channel) checkGet(cx *context) (Code, string) {
	if !h.session.pauses(h.flight.Len()) {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("the session has reached the limit of %d unacknowledged deliveries: "+
		"acknowledge some before the next basic.get", cx.bounds.inFlight)
}

// checkConsumers refuses a new consumer if a named session has reached its limit of
// consumers.
func (s *session) checkConsumers(cx *context) (Code, string) {
	if !s.named() || !cx.has(feature.SessionLimits) {
		return CodeOK, ""
	}
	cx.steps += len(s.channels)
	if s.consumerCount() < cx.bounds.sessionConsumers {
		return CodeOK, ""
	}
	return CodeNotAllowed, fmt.Sprintf("the session has reached the limit of %d consumers: "+
		"spread them over more connections", cx.bounds.sessionConsumers)
}

func (s *session) consumerCount() (n int) {
	for _, h := range s.channels {
		n += len(h.consumers)
	}
	return n
}

// weight returns how much an uncommitted publish counts towards its session's limit on
// transactions: 1, plus 1 for each KiB of memory that its routes and keys take.
func (p *pending) weight() int { return 1 + (8*len(p.Routes)+p.Annotations.Data.Size())>>10 }

// transactionsFull reports whether a session's open transactions exceed their common limit.
func (s *session) transactionsFull(cx *context) bool {
	return int(s.reserved+s.pending) > cx.bounds.transacted && cx.has(feature.SessionLimits)
}

func (g *groupWide) transactionsFullText() string {
	return tooLarge(g.bounds.transacted, "uncommitted publishes and acknowledged deliveries on one connection")
}
