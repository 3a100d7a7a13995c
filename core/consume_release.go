package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An acknowledgement timeout can leave the channel open, as in RabbitMQ 4.3. It then suspends the
// consumer and requeues all its deliveries, so that their order is kept. A consumer of AMQP 0-9-1 is
// cancelled afterwards. Any other one resumes when its client settles the requeued deliveries.

// timeoutAction is the effect of an acknowledgement timeout. It is stored in rows: never renumber it.
type timeoutAction uint8

const (
	actionUnset timeoutAction = iota
	actionClose
	actionRelease
)

const (
	policyTimeoutAction   = "consumer-timeout-action"
	argumentTimeoutAction = "x-" + policyTimeoutAction
)

var timeoutActions = map[string]timeoutAction{"close": actionClose, "release": actionRelease}

// timeoutActionOf returns the action among arguments. An invalid one counts as unset, because the releases
// that ignored the argument accepted any value.
func timeoutActionOf(arguments message.Table) timeoutAction {
	return timeoutActions[text(arguments, argumentTimeoutAction)]
}

func checkTimeoutAction(value any, _ message.Table) string {
	if name, _ := value.(string); timeoutActions[name] == actionUnset {
		return "it must be the string close or release"
	}
	return ""
}

// beginTimeoutActions applies the actions of the policies that a vhost stored at an older feature level.
func (v *vhost) beginTimeoutActions() {
	for q := range v.queues.all() {
		if text(q.policy.argumentTable(), policyTimeoutAction)+text(q.operator.argumentTable(), policyTimeoutAction) != "" {
			v.configure(q)
		}
	}
}

// lateness is the state of a consumer that concerns timeouts which leave the channel open.
type lateness struct {
	Action timeoutAction // from the consumer's arguments

	// OldestTag and NewestTag are the first and the last tag that a timeout took from the client. Each
	// becomes 0 when the client settles it. Two tags stand for all, so that the row keeps its size.
	OldestTag, NewestTag uint64
}

// suspended reports whether the consumer has timed out, and gets no deliveries.
func (l *lateness) suspended() bool { return l.OldestTag|l.NewestTag != 0 }

// codeTail encodes or decodes the optional end of a consumer's row.
func (s *consumerRow) codeTail(c *rowCoder) {
	more := s.lateness != lateness{}
	s.progress.code(c, more)
	if c.tail(more) {
		c.boolean(&s.Reads)
		c.u8((*uint8)(&s.Action))
		c.u64(&s.OldestTag)
		c.u64(&s.NewestTag)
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
func (h *channelRow) codeTail(c *rowCoder) {
	exact := h.exactChannel != exactChannel{} || len(h.Void) > 0
	more := h.lapses != lapses{} || exact
	h.grant.code(c, more)
	if c.tail(more) {
		c.u64(&h.Lapsed)
		c.boolean(&h.Rescan)
	}
	if c.tail(exact) {
		c.u64(&h.Answered)
		c.str(&h.LastQueue)
	}
	flagged := h.Closed || h.Spoilt || h.KeptParts > 0
	if c.tail(len(h.Void) > 0 || flagged) {
		h.codeVoid(c)
	}
	if c.tail(flagged) {
		c.booleans(&h.Closed, &h.Spoilt)
	}
	if c.tail(h.KeptParts > 0) {
		c.u32(&h.KeptParts)
	}
}

// staysOpen reports whether the timeout of a delivery leaves its channel open; q and c may be nil.
// A transactional channel is closed, because its commit would succeed without the acknowledgement.
// MQTT cannot take back a delivery.
func (m *Machine) staysOpen(h *channel, q *queue, c *consumer) bool {
	switch {
	case !m.has(feature.ReleasingTimeouts) || h.Tx || h.session.subscriber != nil || q == nil:
		return false
	case c != nil && c.Action != actionUnset:
		return c.Action == actionRelease
	case q.set.timeoutAction != actionUnset:
		return q.set.timeoutAction == actionRelease
	}
	return q.set.quorum && m.header.Rules.TimeoutReleases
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
		m.suspend(c, tag, limit)
	}
	h.Lapsed = max(h.Lapsed, tag)
	m.cause = TroubleLate
	m.giveBack(h, tag, entry.Released)
	m.cause = ""
}

// suspend stops the deliveries to a consumer whose delivery tag has exceeded the timeout limit.
func (m *Machine) suspend(c *consumer, tag uint64, limit int64) {
	h, q := c.channel, c.queue
	c.OldestTag = tag
	c.NewestTag = tag
	// A resume or a hindrance lets a newer delivery time out first. The older ones would stay with a cancelled consumer.
	h.Rescan = h.Resumed || h.timeoutEnding(h.flight.Next(1)) == hindered
	q.leave(c)
	m.steps += stepsObject
	m.touch(c)
	m.touch(q)
	if !c.Claim {
		m.tellTimedOut(c, limit)
	}
	if q.Active == c.Number {
		m.promote(q)
	} else {
		m.replaceActive(q)
	}
}

func (m *Machine) tellTimedOut(c *consumer, limit int64) {
	if e := m.emit(c.channel.session, EffectTimedOut, c.Channel); e != nil {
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
			m.tellCancelled(c)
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
func (m *Machine) settledLate(h *channel, x *settlement) {
	if h.cancelsLate() {
		return
	}
	m.steps += len(h.consumers)
	for _, c := range h.consumers {
		if !c.suspended() {
			continue
		}
		for _, tag := range [...]*uint64{&c.OldestTag, &c.NewestTag} {
			if x.First <= *tag && *tag <= x.Last {
				*tag = 0
				m.touch(c)
			}
		}
		if !c.suspended() {
			m.touch(c.queue)
			m.reviewActive(c.queue)
			m.regain(c)
		}
	}
}
