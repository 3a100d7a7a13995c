package mqtt

import (
	"cmp"
	"math"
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
	earlier []uint64    // tags from earlier connections, sorted
	from    uint64      // all tags from this one on
	writing []unwritten // in the order of their encoding
	records bool        // the connection has inherited the earlier reports
	final   bool        // the connection has reported the tags, and must not send these deliveries
}

// unwritten is a delivery that the sender has begun, and that no repeat would replace: one at QoS 0, or whose QoS is
// not known yet. It counts as unsent until the socket has taken end bytes of the next write.
type unwritten struct {
	tag uint64
	end int
}

// take records that the sender begins a delivery. New deliveries come in the order of their tags.
func (u *unsent) take(e *session.Event) {
	if !e.Resent {
		u.from = max(u.from, e.Tag+1)
	} else if at, ok := slices.BinarySearch(u.earlier, e.Tag); ok {
		u.earlier = slices.Delete(u.earlier, at, at+1)
	} else {
		return // an earlier connection may have sent it
	}
	u.writing = append(u.writing, unwritten{e.Tag, math.MaxInt})
}

// latest returns the position in writing of the delivery that the sender is encoding, or -1 if that is a repeat.
func (u *unsent) latest(id uint16) int {
	if last := len(u.writing) - 1; last >= 0 && packetID(u.writing[last].tag) == id {
		return last
	}
	return -1
}

// awaitWrite records that a delivery ends with the bytes that are encoded now.
func (s *sender) awaitWrite(tag uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.unsent.latest(packetID(tag)); at >= 0 {
		s.unsent.writing[at].end = len(s.buf)
	}
}

// Write writes to the socket, and records which deliveries it has taken whole.
func (s *sender) Write(b []byte) (n int, err error) {
	n, err = s.Conn.Write(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent.writing = slices.DeleteFunc(s.unsent.writing, func(d unwritten) bool { return d.end <= n })
	return n, err
}

// keepUnwritten prevents the settlement of the deliveries that a failed write has left out.
func (s *sender) keepUnwritten() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unawaited = slices.DeleteFunc(s.unawaited, func(tag uint64) bool {
		return slices.ContainsFunc(s.unsent.writing, func(d unwritten) bool { return d.tag == tag })
	})
}

// inherit continues from the reports of earlier connections. After a takeover it first waits for the
// last report. It returns the state that has all reports.
func (r *receiver) inherit(state *core.SubscriberState) *core.SubscriberState {
	if state.ReportPending {
		state = cmp.Or(r.awaitState(finalReportWait), state)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsent = unsent{earlier: slices.Clone(state.Unsent), from: state.NextTag, records: true}
	return state
}

// endDeliveries stops the deliveries of QoS 1 and 2, and submits the connection's final report. Further
// calls do nothing.
func (r *receiver) endDeliveries() {
	r.mu.Lock()
	due, writes := r.unsent.records && !r.unsent.final, len(r.unsent.writing) > 0
	r.unsent.final = true
	r.mu.Unlock()
	if !due {
		return
	}
	r.session.FinishBestEffort()
	persistent := r.session.Grant().Expiry > 0
	if writes && persistent { // or the next connection would repeat those that this write completes
		r.FinishWriting(r.session.ReturnsUnsent())
	}
	r.mu.Lock()
	report := &entry.SubscriberSent{Begun: r.takeUnrecorded(), Unsent: r.unsent.earlier, UnsentFrom: r.unsent.from}
	for _, d := range r.unsent.writing {
		report.Unsent = append(report.Unsent, d.tag)
	}
	r.mu.Unlock()
	if persistent || len(report.Begun) > 0 {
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
