package core

import (
	"cmp"
	"fmt"
	"sort"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// As in RabbitMQ, a channel is closed if a delivery is not settled in time. To save memory,
// consecutive deliveries within one second share a timestamp; these are called a run.

// consumerTimeout is how long a delivery may await its settlement unless its consumer, queue or
// group says otherwise, in milliseconds. Deliveries with longer timeouts are checked this often.
const consumerTimeout = 30 * 60 * 1000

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

// HasConsumerTimeout reports whether the group already has the timeout that the command sets.
func (m *Machine) HasConsumerTimeout(x entry.ConsumerTimeout) bool {
	return m.header.timeout() == timeoutSetBy(&x)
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

// runs encodes or decodes delivery times, with their epochs if epochs is set.
func (c *rowCoder) runs(v *[]run, epochs bool) {
	n := uint64(len(*v))
	c.count(&n)
	if !c.encoding {
		*v = make([]run, n)
	}
	for i := range *v {
		c.u64(&(*v)[i].Tag)
		c.i64(&(*v)[i].Stamp)
		if epochs {
			c.u64(&(*v)[i].Epoch)
		}
	}
	if n == 0 {
		*v = nil
	}
}

// flown records the time of a delivery that needs a settlement. c is nil for a get.
func (m *Machine) flown(h *channel, q *queue, c *consumer, tag uint64) {
	if n := len(h.Runs); n == 0 || m.header.Stamp-h.Runs[n-1].Stamp >= runMillis {
		h.beginRun(tag, m.header.Stamp)
	}
	m.allow(h, m.header.timeoutOf(q, c))
}

// allow makes the channel's next check for late deliveries earlier, if a timeout of limit
// milliseconds requires that.
func (m *Machine) allow(h *channel, limit int64) {
	if limit != consumerTimeout && (h.Shortest == 0 || limit < h.Shortest) {
		h.Shortest = limit
	}
	if h.Checked != 0 {
		h.Checked = min(h.Checked, m.header.Stamp+limit)
	}
}

// recheckTimeouts makes a vhost's channels check their deliveries again after a policy has changed.
// limit is the shortest timeout that the change can have produced.
func (m *Machine) recheckTimeouts(v *vhost, limit int64) {
	if limit < consumerTimeout {
		m.passOver(v, passShortenTimeout, uint64(limit))
	}
}

func (m *Machine) shortenTimeout(s *session, limit int64) {
	m.steps += len(s.channels) * stepsVisit
	for _, h := range s.channels {
		if h.flight.Len() > 0 {
			h.Checked = 0
			m.allow(h, limit)
			m.touch(h)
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
	case q != nil && q.set.consumerExpiry != none:
		return q.set.consumerExpiry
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
	if h.Dead || len(h.Runs) == 0 || h.flight.Len() == 0 {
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

// due fails the channel if one of its deliveries has exceeded its acknowledgement timeout.
func (h *channel) due(m *Machine) {
	if h.gone || h.Dead || len(h.Runs) == 0 {
		return
	}
	h.Checked = m.header.Stamp + consumerTimeout
	if t := h.task(taskFindLate, late); !m.findLate(h, &t) {
		m.addTask(h.session.vhost, t, nil)
	}
}

// findLate continues the search for a delivery that has exceeded its acknowledgement timeout, and
// fails the channel if there is one. It lowers h.Checked to the earliest deadline seen, and reports
// whether the search is finished.
func (m *Machine) findLate(h *channel, t *task) (done bool) {
	v := h.session.vhost
	m.touch(h)
	for tag := h.flight.Next(max(t.Cursor, 1)); tag != 0; tag = h.flight.Next(tag + 1) {
		if r := h.flight.Get(tag); r.Flags&(flagNoAck|flagOwed) == 0 {
			limit := m.header.timeoutOf(v.queueByID(r.Queue), v.consumerByNumber(r.Consumer))
			at := h.madeBy(tag) + limit
			if at <= m.header.Stamp {
				m.refuseAs(h, 0, CodePreconditionFailed, fmt.Sprintf(timedOutText, h.Number, limit), late)
				return true
			}
			h.Checked = min(h.Checked, at)
		}
		m.steps += 2 * stepsVisit
		if m.sliceSpent() {
			t.Cursor = tag + 1
			return false
		}
	}
	return true
}

// timedOutText is RabbitMQ's error text for an acknowledgement timeout.
const timedOutText = "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms." +
	" This timeout value can be configured, see consumers doc guide to learn more"
