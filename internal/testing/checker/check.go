package checker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Report is the result of checking a history. The first block of fields counts violations, and the
// second has statistics.
type Report struct {
	// Lost counts confirmed messages that no consumer acknowledged, not even in the final drain.
	Lost int `json:"lost"`
	// Phantom counts messages that were delivered although refused, or delivered or confirmed although
	// never published.
	Phantom int `json:"phantom"`
	// Copies counts duplicates: messages that were delivered again with redelivered=false, delivered
	// again after a committed ack (unless the delivery is stale; see the package comment),
	// acknowledged twice with both acks committed, or delivered twice in the final drain.
	Copies int `json:"copies"`
	// Disorder counts messages of one producer connection that arrived out of order at a consumer, or
	// across the successive consumers of a single-consumer queue. Redeliveries are exempt.
	Disorder int `json:"disorder"`
	// Corrupt counts deliveries whose body differs from the published one.
	Corrupt int `json:"corrupt"`

	Attempts    int `json:"attempts"`
	Confirmed   int `json:"confirmed"`
	Refused     int `json:"refused"`
	Unknown     int `json:"unknown"`
	UnknownCame int `json:"unknown_came"` // delivered, though the publish got no confirm or nack
	Deliveries  int `json:"deliveries"`
	Redelivered int `json:"redelivered"`
	Drained     int `json:"drained"`
	Stale       int `json:"stale"` // delivered after a committed ack, to a consumer that had no later ack committed
	// Crossed counts messages that overtook one sent on an earlier connection of the same producer.
	// That is no violation, because AMQP orders messages only within a channel.
	Crossed int `json:"crossed"`

	// Examples describes the first violations of each kind.
	Examples []string `json:"examples,omitempty"`
}

// OK reports whether there is no violation.
func (r *Report) OK() bool {
	return r.Lost+r.Phantom+r.Copies+r.Disorder+r.Corrupt == 0
}

// String is the report in one line.
func (r *Report) String() string {
	return fmt.Sprintf("lost %d, phantom %d, copies %d, disorder %d, corrupt %d (confirmed %d of %d, unknown %d of which %d came, refused %d, deliveries %d, redelivered %d, drained %d, stale %d)",
		r.Lost, r.Phantom, r.Copies, r.Disorder, r.Corrupt, r.Confirmed, r.Attempts, r.Unknown,
		r.UnknownCame, r.Refused, r.Deliveries, r.Redelivered, r.Drained, r.Stale)
}

// JSON is the report as one JSON object.
func (r *Report) JSON() string {
	out, err := json.Marshal(r)
	if err != nil {
		return fmt.Sprintf(`{"error":%q}`, err)
	}
	return string(out)
}

// examplesMax bounds Examples per kind of fault.
const examplesMax = 5

func (r *Report) fault(count *int, kind, format string, args ...any) {
	*count++
	if *count <= examplesMax {
		r.Examples = append(r.Examples, kind+": "+fmt.Sprintf(format, args...))
	}
}

// trial is a history, indexed for checking.
type trial struct {
	report   Report
	attempts map[ID]*Attempt
	// deliveries holds all deliveries in order of arrival.
	deliveries []*Delivery
	consumers  []*Consumer
	lastHeard  map[int]Time // by consumer: the time of its last committed ack, until which it was attached
	drain      map[int]bool
	unordered  map[string]bool // by queue
}

// Check checks a history. single reports whether a queue never had two consumers at a time; nil
// means that none had.
func Check(h *History, single func(queue string) bool) *Report {
	t := &trial{attempts: map[ID]*Attempt{}, consumers: h.Consumers, lastHeard: map[int]Time{}, drain: map[int]bool{}}
	t.collect(h)
	byID := t.perMessage()
	for id, a := range t.attempts {
		t.checkAttempt(a, byID[id])
	}
	for _, ds := range byID {
		t.checkCopies(ds)
	}
	t.checkOrder(single)
	slices.SortFunc(t.report.Examples, strings.Compare)
	return &t.report
}

func (t *trial) collect(h *History) {
	h.forgetUnreplicatedAcks()
	t.unordered = h.unordered
	for _, p := range h.Producers {
		for i := range p.Attempts {
			t.attempts[p.Attempts[i].ID] = &p.Attempts[i]
		}
		t.report.Attempts += len(p.Attempts)
		for _, at := range p.surplus {
			t.report.fault(&t.report.Phantom, "phantom", "at %v the broker answered a publish that was never made", at)
		}
	}
	for _, c := range h.Consumers {
		t.drain[c.Number] = c.Drain
		for i := range c.Deliveries {
			d := &c.Deliveries[i]
			t.deliveries = append(t.deliveries, d)
			t.lastHeard[c.Number] = max(t.lastHeard[c.Number], d.Committed)
		}
	}
	slices.SortStableFunc(t.deliveries, func(a, b *Delivery) int { return int(a.At - b.At) })
	t.report.Deliveries = len(t.deliveries)
}

// perMessage checks each delivery on its own, and returns the deliveries of published messages by
// id.
func (t *trial) perMessage() map[ID][]*Delivery {
	byID := make(map[ID][]*Delivery, len(t.attempts))
	for _, d := range t.deliveries {
		if d.Redelivered {
			t.report.Redelivered++
		}
		if t.drain[d.Consumer] {
			t.report.Drained++
		}
		a, known := t.attempts[d.ID]
		switch {
		case d.Malformed:
			t.report.fault(&t.report.Corrupt, "corrupt", "a body without an id in queue %s", d.Queue)
			continue
		case !known:
			t.report.fault(&t.report.Phantom, "phantom", "nobody published %x, which came from queue %s", d.ID, d.Queue)
			continue
		case a.Outcome == Refused:
			t.report.fault(&t.report.Phantom, "phantom", "%s was refused and came", a.name())
		case a.Queue != d.Queue:
			t.report.fault(&t.report.Phantom, "phantom", "%s came from queue %s", a.name(), d.Queue)
		case a.Sum != d.Sum:
			t.report.fault(&t.report.Corrupt, "corrupt", "%s came with another body", a.name())
		}
		byID[d.ID] = append(byID[d.ID], d)
	}
	return byID
}

func (t *trial) checkAttempt(a *Attempt, ds []*Delivery) {
	switch a.Outcome {
	case Refused:
		t.report.Refused++
	case Unknown:
		t.report.Unknown++
		if len(ds) > 0 {
			t.report.UnknownCame++
		}
	case Confirmed:
		t.report.Confirmed++
		if !slices.ContainsFunc(ds, func(d *Delivery) bool { return d.AckSent }) {
			t.report.fault(&t.report.Lost, "lost", "%s was confirmed, delivered %d times and never acknowledged", a.name(), len(ds))
		}
	}
}

// checkCopies looks for duplicates among the deliveries of one message, given in order of arrival.
func (t *trial) checkCopies(ds []*Delivery) {
	var committed *Delivery // the first delivery whose ack is known to be committed
	fresh, drained := 0, 0
	for _, d := range ds {
		if d.Committed != 0 && (committed == nil || d.Committed < committed.Committed) {
			committed = d
		}
	}
	for _, d := range ds {
		if !d.Redelivered {
			fresh++
		}
		if t.drain[d.Consumer] {
			drained++
		}
		late := committed != nil && d != committed && (d.At > committed.Committed || d.Committed != 0)
		switch {
		case !d.Redelivered && fresh > 1:
			t.copied(d, "came again and was not marked as redelivered")
		case drained > 1 && t.drain[d.Consumer]:
			t.copied(d, "came twice in the drain")
		case late && t.lastHeard[d.Consumer] >= d.At:
			t.copied(d, "came again after its ack was committed")
		case late:
			t.report.Stale++
		}
	}
}

func (t *trial) copied(d *Delivery, how string) {
	t.report.fault(&t.report.Copies, "copy", "%s %s (consumer %d)", t.attempts[d.ID].name(), how, d.Consumer)
}

// lane identifies a queue's messages of one priority, which must stay in order.
type lane struct {
	queue    string
	priority uint8
}

// stream is the unit of ordering: the messages from one producer connection to one queue, as one
// consumer sees them.
type stream struct {
	producer, conn int
	lane           lane
	consumer       int // 0: all consumers of a single-consumer queue together
}

func (t *trial) checkOrder(single func(string) bool) {
	newest := map[stream]*Attempt{}
	lifelong := map[stream]*Attempt{} // per producer, over its connections
	for _, d := range t.deliveries {
		a := t.attempts[d.ID]
		if a == nil || d.Redelivered || t.unordered[d.Queue] {
			continue
		}
		lane := lane{d.Queue, a.Priority}
		own := stream{a.Producer, a.Conn, lane, d.Consumer}
		ordered := t.follows(newest, own, a, d)
		// A delivery after the consumer's last committed ack may be stale, so its time proves nothing
		// about order.
		if fenced := t.lastHeard[d.Consumer] < d.At; fenced || (single != nil && !single(d.Queue)) {
			continue
		}
		all := stream{a.Producer, a.Conn, lane, 0}
		if ordered {
			t.follows(newest, all, a, d)
		}
		life := stream{a.Producer, 0, lane, 0}
		if last := lifelong[life]; last != nil && last.Conn > a.Conn {
			t.report.Crossed++
			continue
		}
		lifelong[life] = a
	}
}

// follows checks that a delivery is in order after the newest one from the same producer connection
// and queue.
func (t *trial) follows(newest map[stream]*Attempt, s stream, a *Attempt, d *Delivery) bool {
	if last := newest[s]; last != nil && last.Seq >= a.Seq {
		if last.Seq > a.Seq {
			t.report.fault(&t.report.Disorder, "disorder", "%s came after %s (consumer %d)", a.name(), last.name(), d.Consumer)
		}
		return false
	}
	newest[s] = a
	return true
}

func (a *Attempt) name() string {
	return fmt.Sprintf("message %d of producer %d (connection %d, queue %s)", a.Seq, a.Producer, a.Conn, a.Queue)
}
