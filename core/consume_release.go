package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An acknowledgement timeout can leave the channel open, as in RabbitMQ 4.3. It then suspends the
// consumer and requeues all its deliveries, so that their order is kept. A consumer of AMQP 0-9-1 is
// cancelled afterwards. Any other one resumes when its client settles the requeued deliveries.

// beginTimeoutActions applies the actions of the policies that a vhost stored at an older feature level.
func (v *vhost) beginTimeoutActions() {
	for q := range v.queues.all() {
		if q.policy.argumentTable().Text(settings.PolicyTimeoutAction)+q.operator.argumentTable().Text(settings.PolicyTimeoutAction) != "" {
			v.configure(q)
		}
	}
}

// lateness is the state of a consumer that concerns timeouts which leave the channel open.
type lateness struct {
	Action settings.TimeoutAction // from the consumer's arguments

	// OldestTag and NewestTag are the first and the last tag that a timeout took from the client. Each
	// becomes 0 when the client settles it. Two tags stand for all, so that the row keeps its size.
	OldestTag, NewestTag uint64
}

// suspended reports whether the consumer has timed out, and gets no deliveries.
func (l *lateness) suspended() bool { return l.OldestTag|l.NewestTag != 0 }

// codeTail encodes or decodes the optional end of a consumer's row.
func (s *consumerRow) codeTail(c *codec.Coder) {
	more := s.lateness != lateness{} || s.Position != 0
	s.progress.code(c, more)
	if c.Tail(more) {
		c.Bool(&s.Reads)
		c.U8((*uint8)(&s.Action))
		c.U64(&s.OldestTag)
		c.U64(&s.NewestTag)
	}
	if c.Tail(s.Position != 0) {
		c.U32((*uint32)(&s.Position))
	}
}

// lapses is the state of a channel that concerns timeouts which leave it open.
type lapses struct {
	// Lapsed is the highest tag that a timeout has requeued. Up to there, settling a tag that is not
	// in flight is no error.
	Lapsed uint64

	// Rescan is set if the search for late deliveries must start again, because it may have passed
	// deliveries of a consumer that it then suspended.
	Rescan bool
}

// codeTail encodes or decodes the optional end of a channel's row.
func (h *channelRow) codeTail(c *codec.Coder) {
	exact := h.exactChannel != exactChannel{} || len(h.Void) > 0
	more := h.lapses != lapses{} || exact
	h.grant.code(c, more)
	if c.Tail(more) {
		c.U64(&h.Lapsed)
		c.Bool(&h.Rescan)
	}
	if c.Tail(exact) {
		c.U64(&h.Answered)
		c.Text(&h.LastQueue)
	}
	flagged := h.Closed || h.Spoilt || h.KeptParts > 0
	if c.Tail(len(h.Void) > 0 || flagged) {
		h.codeVoid(c)
	}
	if c.Tail(flagged) {
		c.Bools(&h.Closed, &h.Spoilt)
	}
	if c.Tail(h.KeptParts > 0) {
		c.U32(&h.KeptParts)
	}
}

// staysOpen reports whether the timeout of a delivery leaves its channel open; q and c may be nil.
// A transactional channel is closed, because its commit would succeed without the acknowledgement.
// MQTT cannot take back a delivery.
func (h *channel) staysOpen(q *queue, c *consumer) bool {
	switch {
	case !h.session.vhost.has(feature.ReleasingTimeouts) || h.Tx || h.session.subscriber != nil || q == nil:
		return false
	case c != nil && c.Action != settings.ActionUnset:
		return c.Action == settings.ActionRelease
	case q.set.TimeoutAction != settings.ActionUnset:
		return q.set.TimeoutAction == settings.ActionRelease
	}
	return q.set.Quorum && h.session.vhost.header.Rules.TimeoutReleases
}

// releaseLate requeues a delivery that has exceeded the timeout limit, or whose consumer is suspended.
// c is nil for a get, and after a cancel.
func (m *Machine) releaseLate(h *channel, c *consumer, tag uint64, limit int64) {
	flags := h.flight.Get(tag).Flags
	switch {
	case flags&flagGathered != 0: // a deferred settlement ends the delivery
		return
	case c == nil || flags&flagOwed != 0: // the client does not have an owed delivery
	case c.suspended():
		c.OldestTag = min(c.OldestTag, tag)
		c.NewestTag = max(c.NewestTag, tag)
		m.touch(c)
	default:
		c.suspend(&m.context, tag, limit)
	}
	h.Lapsed = max(h.Lapsed, tag)
	m.cause = FaultLate
	m.giveBack(h, tag, entry.Released)
	m.cause = ""
}

// suspend stops the deliveries to a consumer whose delivery tag has exceeded the timeout limit.
func (c *consumer) suspend(cx *context, tag uint64, limit int64) {
	h, q := c.channel, c.queue
	c.OldestTag = tag
	c.NewestTag = tag
	// A resume or a hindrance lets a newer delivery time out first. The older ones would stay with a cancelled consumer.
	h.Rescan = h.Resumed || h.timeoutEnding(h.flight.Next(1)) == hindered
	q.leave(c)
	cx.steps += stepsObject
	cx.touch(c)
	cx.touch(q)
	if !c.Claim {
		c.tellTimedOut(cx, limit)
	}
	if q.Active == c.Number {
		q.promote(cx)
	} else {
		q.replaceActive(cx)
	}
}

func (c *consumer) tellTimedOut(cx *context, limit int64) {
	if e := c.channel.session.emit(cx, EffectTimedOut, c.Channel); e != nil {
		e.Name = c.Tag
		e.Code = CodePreconditionFailed
		e.Text = fmt.Sprintf(timedOutText, c.Channel, limit)
	}
}

// cancelsLate reports whether the channel's consumers are cancelled when they time out. That is the
// only notice that AMQP 0-9-1 has, and its clients accept no delivery after it.
func (h *channel) cancelsLate() bool {
	return h.Granted == 0 && h.session.Protocol == entry.ProtocolAMQP091
}

// cancelSuspended cancels a channel's suspended consumers, if its protocol requires that. It stops
// when the work budget is spent, and reports whether none is left.
func (m *Machine) cancelSuspended(h *channel) (done bool) {
	if h.Lapsed == 0 || !h.cancelsLate() {
		return true
	}
	m.steps += len(h.consumers)
	rest := slices.DeleteFunc(slices.Clone(h.consumers), func(c *consumer) bool { return !c.suspended() })
	for len(rest) > 0 && !m.mustQueue(h.session.vhost) {
		batch := rest[:min(len(rest), m.batchItems())]
		rest = rest[len(batch):]
		for _, c := range batch {
			c.tellCancelled(&m.context)
		}
		m.removeConsumers(batch, slices.All(batch))
		m.deleteLeft(batch, late)
		if m.sliceSpent() {
			break
		}
	}
	return len(rest) == 0
}

// mustQueue reports whether work that starts now would overtake a vhost's unfinished teardowns.
func (m *Machine) mustQueue(v *vhost) bool { return v.tearingDown() && !m.inTask() }

// settledLate notes a settlement that may cover requeued deliveries, and resumes the suspended
// consumers that were waiting for it.
func (h *channel) settledLate(cx *context, x *settlement) {
	if h.cancelsLate() {
		return
	}
	cx.steps += len(h.consumers)
	for _, c := range h.consumers {
		if !c.suspended() {
			continue
		}
		for _, tag := range [...]*uint64{&c.OldestTag, &c.NewestTag} {
			if x.First <= *tag && *tag <= x.Last {
				*tag = 0
				cx.touch(c)
			}
		}
		if !c.suspended() {
			cx.touch(c.queue)
			c.queue.reviewActive(cx)
			c.regain(cx)
		}
	}
}
