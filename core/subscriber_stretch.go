package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The queue of a best-effort subscription drops its oldest messages when it is full. A burst fills
// it even for a fast client, because the reports that renew the client's credit are behind the
// burst in the log. While the client is connected and not slow, the queue therefore stretches beyond
// its limit, and its publishers are slowed down until the broker has caught up.

const (
	// stretchMessagesMax is the most messages by which a queue may exceed its limit. It is more than
	// the small publishes that one node can have in flight.
	stretchMessagesMax = 250_000

	// A publisher waits a millisecond before each submit for this many messages beyond a queue's limit.
	excessPerMilli = 500

	// One in this many messages of a vhost slows its publisher down, so the fastest publishers are
	// affected first. It is a prime, because publishers may take turns.
	slowDownEvery = 61
)

// waitsForBroker reports whether the queue's messages are for a best-effort subscriber that would
// read them at once.
func (q *queue) waitsForBroker() bool {
	if q.consumers.len() != 1 || q.Paused || !q.vhost.has(feature.StretchedQueues) {
		return false
	}
	c := q.consumers.oldest()
	s := c.channel.session
	return c.NoAck && !c.Claim && s.subscriber != nil && !s.Slow
}

// setStretched lets a queue exceed its length limit, or makes its timer drop the excess.
func (q *queue) setStretched(cx *context, stretched bool) {
	if q.Stretched != stretched {
		q.Stretched = stretched
		cx.touch(q)
	}
}

func (m *Machine) applySubscriberSlow(x *entry.SubscriberSlow) {
	s := m.subscriberOf(&x.Ref)
	if s == nil || !m.has(feature.StretchedQueues) {
		return
	}
	s.Slow = x.Slow
	m.touch(s)
	h := s.channel(entry.ChannelBestEffort)
	if h == nil || !s.Slow {
		return
	}
	m.steps += len(h.consumers) * stepsVisit
	for _, c := range h.consumers {
		c.queue.setStretched(&m.context, false)
	}
}

// slowDown asks a publisher's node to wait, if the current publish has entered a stretched queue.
func (s *session) slowDown(cx *context) {
	excess := int64(0)
	for _, q := range cx.waiting {
		if q.Stretched {
			excess = max(excess, q.excess())
		}
	}
	if excess == 0 {
		return
	}
	if e := s.emit(cx, EffectBacklog, 0); e != nil {
		e.Count = uint32(1 + excess/excessPerMilli)
	}
}
