package core

import (
	"fmt"
	"sort"
)

// A consumer that does not settle a delivery in time loses its channel, as with RabbitMQ. When a
// delivery was made is kept to within a second, in runs of tags, so that a channel with very many
// deliveries in flight keeps few times.

// consumerTimeout is how long a delivery may await its settlement unless its consumer or queue says
// otherwise, in milliseconds.
const consumerTimeout = 30 * 60 * 1000

// runMillis is how long a run of deliveries is.
const runMillis = 1000

// run says that the deliveries from Tag on were made at Stamp or less than runMillis later, up to
// the next run.
type run struct {
	Tag   uint64
	Stamp int64
	Epoch uint64 // of the attachment that they were last sent on; of a channel that was resumed
}

// runs codes runs, with their epochs or without.
func (c *rowCoder) runs(v *[]run, epochs bool) {
	n := uint64(len(*v))
	if c.count(&n); !c.encoding {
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

// flown notes when a delivery is made that awaits a settlement. c is nil for a get.
func (m *Machine) flown(h *channel, q *queue, c *consumer, tag uint64) {
	if n := len(h.Runs); n == 0 || m.header.Stamp-h.Runs[n-1].Stamp >= runMillis {
		h.beginRun(tag, m.header.Stamp)
	}
	m.allow(h, timeoutOf(q, c))
}

// allow notes that there is a delivery which is to be settled within a limit from now on.
func (m *Machine) allow(h *channel, limit int64) {
	if limit != consumerTimeout && (h.Shortest == 0 || limit < h.Shortest) {
		h.Shortest = limit
	}
	if h.Checked != 0 {
		h.Checked = min(h.Checked, m.header.Stamp+limit)
	}
}

// lookAgain makes a vhost's channels check their deliveries again after a policy has changed. No
// timeout has become shorter than limit.
func (m *Machine) lookAgain(v *vhost, limit int64) {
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

// beginRun begins a run, and forgets those that no delivery is of any more.
func (h *channel) beginRun(tag uint64, stamp int64) {
	oldest := h.flight.Next(1)
	past := 0
	for past+1 < len(h.Runs) && h.Runs[past+1].Tag <= oldest {
		past++
	}
	h.Runs = append(h.Runs[:copy(h.Runs, h.Runs[past:])], run{Tag: tag, Stamp: stamp, Epoch: h.session.Epoch})
}

// timeoutOf is how long a delivery may take; q and c may be nil.
func timeoutOf(q *queue, c *consumer) int64 {
	switch {
	case c != nil && c.Timeout != none:
		return c.Timeout
	case q != nil && q.set.consumerExpiry != none:
		return q.set.consumerExpiry
	}
	return consumerTimeout
}

// madeBy is a stamp by which a delivery had been made.
func (h *channel) madeBy(tag uint64) int64 {
	at := sort.Search(len(h.Runs), func(i int) bool { return h.Runs[i].Tag > tag })
	return h.Runs[max(at-1, 0)].Stamp + runMillis
}

func (h *channel) timing() *timer { return &h.timer }

// deadline is when the oldest delivery may be late, if all had the shortest time-out; due looks
// closer.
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

// due fails the channel if one of its deliveries is late.
func (h *channel) due(m *Machine) {
	if h.gone || h.Dead || len(h.Runs) == 0 {
		return
	}
	h.Checked = m.header.Stamp + consumerTimeout
	if t := h.task(taskFindLate, late); !m.findLate(h, &t) {
		m.addTask(h.session.vhost, t, nil)
	}
}

// findLate checks deliveries from the task's cursor on, and lowers Checked to the earliest of their
// deadlines. It reports whether the search is finished.
func (m *Machine) findLate(h *channel, t *task) (done bool) {
	v := h.session.vhost
	m.touch(h)
	for tag := h.flight.Next(max(t.Cursor, 1)); tag != 0; tag = h.flight.Next(tag + 1) {
		if r := h.flight.Get(tag); r.Flags&(flagNoAck|flagOwed) == 0 {
			limit := timeoutOf(v.queueByID(r.Queue), v.consumerByNumber(r.Consumer))
			at := h.madeBy(tag) + limit
			if at <= m.header.Stamp {
				m.refuseAs(h, 0, CodePreconditionFailed, fmt.Sprintf(timedOutText, h.Number, limit), late)
				return true
			}
			h.Checked = min(h.Checked, at)
		}
		if m.steps += 2 * stepsVisit; m.sliceSpent() {
			t.Cursor = tag + 1
			return false
		}
	}
	return true
}

// timedOutText is RabbitMQ's.
const timedOutText = "delivery acknowledgement on channel %d timed out. Timeout value used: %d ms." +
	" This timeout value can be configured, see consumers doc guide to learn more"
