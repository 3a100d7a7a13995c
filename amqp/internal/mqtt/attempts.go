package mqtt

import (
	"cmp"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// The state machine cannot see which deliveries have left the sender. A connection reports that when
// it ends, so that the session's next connection can tell a repeat from a first attempt.

const (
	// finalReportWait bounds the wait for the report of a connection that was taken over. Its node may
	// have failed.
	finalReportWait = time.Second
	// recordedIdentifiersMax is the most subscription identifiers of an attempt that is recorded.
	recordedIdentifiersMax = 16
)

// unsent has the deliveries that the sender has not begun. connection.mu guards it.
type unsent struct {
	earlier []uint64 // tags from earlier connections, sorted
	from    uint64   // all tags from this one on
	records bool     // the group has feature.RecordedAttempts
	final   bool     // the connection has reported the tags, and must not send these deliveries
}

// take records that the sender begins a delivery. New deliveries come in the order of their tags.
func (u *unsent) take(e *session.Event) {
	if !e.Resent {
		u.from = max(u.from, e.Tag+1)
	} else if at, ok := slices.BinarySearch(u.earlier, e.Tag); ok {
		u.earlier = slices.Delete(u.earlier, at, at+1)
	}
}

// inherit continues from the reports of earlier connections. After a takeover it first waits for the
// last report. It returns the state that has all reports.
func (r *receiver) inherit(state *core.SubscriberState) *core.SubscriberState {
	if state.ReportPending {
		state = cmp.Or(r.awaitState(finalReportWait), state)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsent = unsent{earlier: slices.Clone(state.Unsent), from: state.NextTag, records: state.NextTag != 0}
	return state
}

// endDeliveries stops the deliveries of QoS 1 and 2, and submits the connection's final report. Further
// calls do nothing.
func (r *receiver) endDeliveries() {
	r.mu.Lock()
	report := &entry.SubscriberSent{Begun: r.takeUnrecorded(), Unsent: r.unsent.earlier, UnsentFrom: r.unsent.from}
	due := r.unsent.records && !r.unsent.final
	r.unsent.final = true
	r.mu.Unlock()
	if due && (r.session.Grant().Expiry > 0 || len(report.Begun) > 0) {
		r.session.ReportSent(report)
	}
}

// recordAttempts submits the attempts that must not wait for the final report.
func (s *sender) recordAttempts() {
	s.mustRecord = false
	s.mu.Lock()
	begun := s.takeUnrecorded()
	s.mu.Unlock()
	if len(begun) > 0 {
		s.session.ReportSent(&entry.SubscriberSent{Begun: begun})
	}
}

// takeUnrecorded returns the attempts in flight that no report has had yet. The caller holds c.mu.
func (c *connection) takeUnrecorded() (begun []entry.Attempt) {
	if !c.unsent.records {
		return nil
	}
	for id, d := range c.inFlight {
		if d.unrecorded {
			begun = append(begun, d.Attempt)
			d.unrecorded = false
			c.inFlight[id] = d
		}
	}
	slices.SortFunc(begun, func(a, b entry.Attempt) int { return cmp.Compare(a.Tag, b.Tag) })
	return begun
}

// history is the sender's knowledge of the deliveries of earlier connections.
type history struct {
	begun   []entry.Attempt // sorted by tag
	unsent  []uint64        // sorted
	owed    int             // deliveries that have not come again
	repeats map[string]repeatCount
}

// repeatCount counts the repeats from one queue.
type repeatCount struct{ acknowledged, exactlyOnce int }

// lookUp reports whether an earlier connection can have sent a delivery. first is nil unless that is
// certain.
func (h *history) lookUp(e *session.Event) (first *entry.Attempt, repeats bool) {
	if !e.Resent {
		return nil, false
	}
	h.owed--
	if at, ok := slices.BinarySearchFunc(h.begun, e.Tag, func(x entry.Attempt, tag uint64) int { return cmp.Compare(x.Tag, tag) }); ok {
		return &h.begun[at], true
	}
	_, neverSent := slices.BinarySearch(h.unsent, e.Tag)
	return nil, !neverSent
}

// position counts a repeat of QoS 1 or 2, and returns its position, from 1, among those of its queue
// that have at least its QoS. The position replaces a missing report. A QoS 2 delivery stays in the
// window until its settlement is replicated, so one whose position is beyond the window was never sent.
func (h *history) position(queue string, qos byte) int {
	if h.repeats == nil {
		h.repeats = map[string]repeatCount{}
	}
	n := h.repeats[queue]
	n.acknowledged++
	position := n.acknowledged
	if qos == 2 {
		n.exactlyOnce++
		position = n.exactlyOnce
	}
	h.repeats[queue] = n
	return position
}
