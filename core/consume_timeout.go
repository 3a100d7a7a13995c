package core

import (
	"cmp"
	"fmt"
	"sort"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A channel is closed if a delivery is not settled in time; consume_release.go has the alternative. To
// save memory, consecutive deliveries within one second share a timestamp; these are called a run.

// consumerTimeout is how long a delivery may await its settlement unless its consumer, queue or
// group says otherwise, in milliseconds. Deliveries with longer timeouts are checked this often.
const consumerTimeout = 30 * 60 * 1000

// graceMillis extends the timeout of a delivery during which the broker has hindered any client of the vhost.
const graceMillis = 60_000

// timeout returns the group's acknowledgement timeout in milliseconds.
func (h *header) timeout() int64 { return cmp.Or(h.Timeout, consumerTimeout) }

// timeoutSetBy returns a command's acknowledgement timeout. A command that turns the timeout off
// yields the longest possible one.
func timeoutSetBy(x *entry.ConsumerTimeout) int64 {
	if x.Millis <= 0 {
		return expiryMax
	}
	return min(x.Millis, expiryMax)
}

// ConsumerTimeout returns the group's default timeout. If that is off, it is the longest possible one.
func (m *View) ConsumerTimeout() entry.ConsumerTimeout {
	return entry.ConsumerTimeout{Millis: m.header.timeout()}
}

func (m *Machine) applyConsumerTimeout(x *entry.ConsumerTimeout) {
	if !m.has(feature.ConsumerTimeoutSetting) {
		return
	}
	before := m.header.timeout()
	m.header.Timeout = timeoutSetBy(x)
	m.touch(&m.header)
	if m.header.Timeout < before {
		m.passOverGroup(passShortenTimeout, uint64(m.header.Timeout))
	}
}

// runMillis is the period within which deliveries share one timestamp.
const runMillis = 1000

// run is the shared timestamp of the deliveries from Tag up to the next run's Tag. Each was made at
// Stamp, or less than runMillis later.
type run struct {
	Tag   uint64
	Stamp int64
	Epoch uint64 // the session's epoch when these deliveries were last sent; stored only for a resumed channel
}

// codeRuns encodes or decodes delivery times, with their epochs if epochs is set.
func codeRuns(c *codec.Coder, v *[]run, epochs bool) {
	n := uint64(len(*v))
	c.Count(&n)
	if !c.Encoding {
		*v = make([]run, n)
	}
	for i := range *v {
		c.U64(&(*v)[i].Tag)
		c.I64(&(*v)[i].Stamp)
		if epochs {
			c.U64(&(*v)[i].Epoch)
		}
	}
	if n == 0 {
		*v = nil
	}
}

// flown records the time of a delivery that needs a settlement. c is nil for a get.
func (h *channel) flown(cx *context, q *queue, c *consumer, tag uint64) {
	if n := len(h.Runs); n == 0 || cx.header.Stamp-h.Runs[n-1].Stamp >= runMillis {
		h.session.excuse(cx)
		h.beginRun(tag, cx.header.Stamp)
	}
	h.allow(cx.header.timeoutOf(q, c))
}

// allow makes the channel's next check for late deliveries earlier, if a timeout of limit
// milliseconds requires that.
func (h *channel) allow(limit int64) {
	if limit != consumerTimeout && (h.Shortest == 0 || limit < h.Shortest) {
		h.Shortest = limit
	}
	if h.Checked != 0 {
		h.Checked = min(h.Checked, h.session.vhost.header.Stamp+limit)
	}
}

// recheckTimeouts makes a vhost's channels check their deliveries again after a policy has changed.
// limit is the shortest timeout that the change can have produced.
func (m *Machine) recheckTimeouts(v *vhost, limit int64) {
	if limit < consumerTimeout {
		m.passOver(v, passShortenTimeout, uint64(limit))
	}
}

func (s *session) shortenTimeout(cx *context, limit int64) {
	cx.steps += len(s.channels) * stepsVisit
	for _, h := range s.channels {
		if h.flight.Len() > 0 {
			h.Checked = 0
			h.allow(limit)
			cx.touch(h)
		}
	}
}

// beginRun records a new timestamp for the deliveries from tag on, and drops the oldest timestamps
// whose deliveries are all settled.
func (h *channel) beginRun(tag uint64, stamp int64) {
	oldest := h.flight.Next(1)
	past := 0
	for past+1 < len(h.Runs) && h.Runs[past+1].Tag <= oldest {
		past++
	}
	h.Runs = append(h.Runs[:copy(h.Runs, h.Runs[past:])], run{Tag: tag, Stamp: stamp, Epoch: h.session.Epoch})
}

// timeoutOf returns a delivery's acknowledgement timeout in milliseconds; q and c may be nil.
func (h *header) timeoutOf(q *queue, c *consumer) int64 {
	switch {
	case c != nil && c.Timeout != none:
		return c.Timeout
	case q != nil && q.set.ConsumerExpiry != none:
		return q.set.ConsumerExpiry
	}
	return h.timeout()
}

// madeBy returns an upper bound of the time at which a delivery was made.
func (h *channel) madeBy(tag uint64) int64 {
	at := sort.Search(len(h.Runs), func(i int) bool { return h.Runs[i].Tag > tag })
	return h.Runs[max(at-1, 0)].Stamp + runMillis
}

func (h *channel) timing() *timer { return &h.timer }

// deadline returns the earliest time at which a delivery could time out, assuming the channel's
// shortest timeout. due does the exact check.
func (h *channel) deadline() int64 {
	if h.Dead || len(h.Runs) == 0 || h.flight.Len() == 0 || h.awaitsResume() || h.session.vhost.Stopped != 0 {
		return 0
	}
	shortest := int64(consumerTimeout)
	if h.Shortest != 0 {
		shortest = min(shortest, h.Shortest)
	}
	made := h.madeBy(h.flight.Next(1))
	if h.Resumed { // runs are not in order of time
		for i := range h.Runs {
			made = min(made, h.Runs[i].Stamp+runMillis)
		}
	}
	return max(made+shortest, h.Checked)
}

// due starts the search for deliveries that have exceeded their acknowledgement timeout.
func (h *channel) due(m *Machine) {
	if h.gone || h.Dead || len(h.Runs) == 0 || h.awaitsResume() {
		return
	}
	if until := h.session.settlementsWaitUntil(); until != 0 { // the acknowledgement may be among the commands that wait
		h.Checked = until
		m.touch(h)
		return
	}
	h.Checked = m.header.Stamp + consumerTimeout
	if t := h.task(taskFindLate, late); !m.findLate(h, &t) {
		m.addTask(h.session.vhost, t, nil)
	}
}

// findLate continues the search for deliveries that have exceeded their acknowledgement timeout, and
// requeues them or fails the channel. It lowers h.Checked to the earliest deadline seen, and reports
// whether the search is finished.
func (m *Machine) findLate(h *channel, t *task) (done bool) {
	m.touch(h)
	h.session.excuse(&m.context)
	for tag := h.flight.Next(max(t.Cursor, 1)); tag != 0; tag = h.flight.Next(tag + 1) {
		t.Cursor = tag
		switch action, c, limit := h.dueAction(tag); {
		case action == settings.ActionClose:
			m.refuseAs(h, 0, CodePreconditionFailed, fmt.Sprintf(timedOutText, h.Number, limit), h.timeoutEnding(tag))
			return true
		case action == settings.ActionRelease && m.mustQueue(h.session.vhost):
			return false
		case action == settings.ActionRelease:
			m.releaseLate(h, c, tag, limit)
		}
		t.Cursor++
		m.steps += 2 * stepsVisit
		if m.sliceSpent() {
			return false
		}
	}
	if h.Rescan {
		h.Rescan = false
		t.Cursor = 0
		return m.findLate(h, t)
	}
	return m.cancelSuspended(h)
}

// timeoutEnding returns how a late delivery ends its channel. The consumer may have been waiting for a
// blocked publish on another connection, which must not bring the message closer to its delivery limit.
func (h *channel) timeoutEnding(tag uint64) ending {
	if h.session.vhost.hinderedSince(h.madeBy(tag)) {
		return hindered
	}
	return late
}

// dueAction returns the action that a delivery is due for, if any, with its consumer and its timeout.
// It lowers h.Checked to the deadline of a delivery that is not late.
func (h *channel) dueAction(tag uint64) (action settings.TimeoutAction, c *consumer, limit int64) {
	v, r := h.session.vhost, h.flight.Get(tag)
	if r.Flags&flagNoAck != 0 {
		return settings.ActionUnset, nil, 0
	}
	q, c := v.queueByID(r.Queue), v.consumerByNumber(r.Consumer)
	limit = h.session.vhost.header.timeoutOf(q, c)
	at := h.madeBy(tag) + limit
	if at <= h.session.vhost.header.Stamp && h.timeoutEnding(tag) == hindered {
		at += graceMillis
	}
	switch {
	case c != nil && c.suspended():
		action = settings.ActionRelease
	case r.Flags&flagOwed != 0:
	case at > h.session.vhost.header.Stamp:
		h.Checked = min(h.Checked, at)
	case h.staysOpen(q, c):
		action = settings.ActionRelease
	default:
		action = settings.ActionClose
	}
	return action, c, limit
}

// timedOutText is RabbitMQ's error text for an acknowledgement timeout.
const timedOutText = "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms." +
	" This timeout value can be configured, see consumers doc guide to learn more"
