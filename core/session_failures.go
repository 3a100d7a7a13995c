package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A resumed session gets its deliveries again without a requeue, so the resume must count their
// failures. Otherwise a message that crashes its worker would never reach the delivery limit. A client
// with an incarnation shows a crash by changing it. For any other client, the node reports that the
// client's side ended the connection (entry.Abandoned). A node that fails or closes the connection
// reports nothing, so a failover counts against no message.

// blame selects the deliveries that a resume counts as failed.
type blame uint8

const (
	blameNone blame = iota
	blameSent       // those that the previous connection had, which its client abandoned
	blameAll        // all, because the client's process has changed
)

func (b blame) covers(r *ledger.Record) bool {
	return b == blameAll || (b == blameSent && r.Flags&flagOwed == 0)
}

// blameAtResume returns which deliveries have failed if the given client process resumes the session.
func (s *session) blameAtResume(process string) blame {
	switch {
	case s.Process != process:
		return blameAll
	case s.Abandoned:
		return blameSent
	}
	return blameNone
}

// countsAbandoned reports whether a session's failures are counted by its abandoned connections.
func (s *session) countsAbandoned() bool {
	return s.named() && s.Process == "" && s.vhost.has(feature.AbandonedDeliveries)
}

func (m *Machine) applyAbandoned(x *entry.Abandoned) {
	s := m.session[x.Session]
	if s == nil || s.vhost.suspended() || !s.countsAbandoned() || s.mayHaveGivenUp() {
		return
	}
	switch {
	case s.exact() && (x.Epoch < s.Epoch || !s.attached()):
	case x.Epoch < s.Epoch: // a replaced client may only be too busy to answer, so its other deliveries are spared
		m.payer = s.vhost
		s.failOldest(&m.context, flagAgain)
	case m.sessionOf(&x.Ref) == nil:
	case s.subscriber != nil: // the node fetches deliveries in advance, which the client has not seen
		s.failOldest(&m.context, 0)
	default:
		s.Abandoned = true
		m.touch(s)
	}
}

// failOldest counts a failure for the oldest delivery of each channel, if it has the required flags and
// a delivery limit. The next resume enforces the limit.
func (s *session) failOldest(cx *context, required uint32) {
	cx.steps += len(s.channels) * stepsVisit
	for _, h := range s.channels {
		tag := h.flight.Next(1)
		if tag == 0 || !h.unsettled(tag) {
			continue
		}
		r := *h.flight.Get(tag)
		if q := s.vhost.queueByID(r.Queue); q != nil && q.deliveryLimit() != none && r.Flags&required == required {
			countFailure(&r.Ref)
			h.mark(cx, tag, r.Flags, ^uint32(0))
		}
	}
}
