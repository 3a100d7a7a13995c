package standby

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// kind is a way for the standby to take over, with the guarantees that apply.
type kind struct {
	name string
	// With lossless, no confirmed message may be missing. With whole, nothing at all may be missing,
	// and the clusters must never serve at the same time.
	lossless, whole bool
	// released is set if one cluster runs the previous release and the other this version.
	released bool
}

// grace is how long after a node is fenced its clients may still read frames that were already
// buffered.
const grace = 2 * time.Second

// tally counts occurrences by name.
type tally map[string]int

func (t tally) String() string {
	if len(t) == 0 {
		return "none"
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(t)) {
		list = append(list, fmt.Sprintf("%s %d", name, t[name]))
	}
	return strings.Join(list, ", ")
}

// verdict is the result of checking a round.
type verdict struct {
	Confirmed int
	Lost      int           // messages that were confirmed and never delivered
	Tail      time.Duration // age of the oldest lost confirm at the last contact; negative: after it
	Stale     int           // lost messages that a former primary confirmed before it was fenced
	Faults    tally
	Over      tally // by route: messages confirmed by the primary and delivered by the promoted cluster
	examples  []string
}

// fault counts a violation, and keeps the first few of each kind as examples.
func (v *verdict) fault(name, format string, args ...any) {
	v.Faults[name]++
	if v.Faults[name] <= 3 {
		v.examples = append(v.examples, name+": "+fmt.Sprintf(format, args...))
	}
}

// trial is the evidence of a round: the clients' history, the promotion's reports and the former
// primary's status.
type trial struct {
	kind     kind
	h        *history
	contact  time.Time              // the standby's last contact with the primary
	cutOff   time.Time              // when the primary was killed or cut off, if it was; later contacts are ignored
	since    map[uint64]time.Time   // by group: the report promises all messages confirmed before this time
	back     time.Time              // when the primary began to serve despite the failover; zero if never
	fenced   map[int][]span         // when the primary's nodes are known to be fenced
	next     time.Time              // when the promoted cluster began to serve
	group    func(vhost int) uint64 // returns a vhost's Raft group
	journals []readers              // by vhost
	lives    map[string]*life
	batches  map[int][]*message
	verdict  verdict
}

// life records where a message was delivered.
type life struct {
	came     bool // delivered from its final queue
	promoted bool // delivered by the promoted cluster
	picked   bool // delivered to the consumer that rejects messages
}

// evaluate checks the clients' history against the guarantees of the round's kind of switchover or
// failover.
func evaluate(t trial) verdict {
	t.lives, t.batches = map[string]*life{}, map[int][]*message{}
	t.verdict = verdict{Confirmed: t.h.confirmed, Faults: tally{}, Over: tally{}}
	if !t.cutOff.IsZero() && t.contact.After(t.cutOff) {
		t.contact = t.cutOff
	}
	t.next = t.h.firstPromoted()
	for i := range t.h.seen {
		t.checkDelivery(&t.h.seen[i])
	}
	oldest := map[uint64]*message{} // the lost message that was confirmed first, by group
	for _, m := range t.h.messages {
		if m.batch != 0 {
			t.batches[m.batch] = append(t.batches[m.batch], m)
		}
		t.served(m.id, "confirmed", m.by, m.confirmed)
		switch {
		case m.confirmed.IsZero() || m.route == direct || t.came(m):
		case t.stale(m) && !t.kind.lossless:
			t.verdict.Stale++
		default:
			t.lost(m)
			if o := oldest[t.group(m.vhost)]; o == nil || m.confirmed.Before(o.confirmed) {
				oldest[t.group(m.vhost)] = m
			}
		}
	}
	t.gaps(oldest)
	t.doubled()
	t.torn()
	for vhost, x := range t.journals {
		t.journal(vhost, x)
	}
	return t.verdict
}

// checkDelivery checks a single delivery.
func (t *trial) checkDelivery(s *seen) {
	m := t.h.messages[s.id]
	t.served(s.id, "delivered", s.by, s.at)
	if m == nil || m.undone {
		t.verdict.fault("phantom", "%s was never published, or rolled back, and came", s.id)
		return
	}
	l := t.lives[s.id]
	if l == nil {
		l = &life{}
		t.lives[s.id] = l
	}
	l.came = l.came || m.route.endsIn(s.queue)
	l.promoted = l.promoted || !s.by.source
	l.picked = l.picked || s.queue == "picky"
	t.right(m, s)
	if m.by.source && !m.confirmed.IsZero() && !s.by.source && m.route.endsIn(s.queue) {
		t.verdict.Over[string(m.route)]++
	}
}

func (t *trial) came(m *message) bool { return t.lives[m.id] != nil && t.lives[m.id].came }

// stale reports whether a former primary confirmed the message while it served despite the
// failover. Such a message is never replicated.
func (t *trial) stale(m *message) bool {
	return m.by.source && !t.back.IsZero() && m.confirmed.After(t.back)
}

// lost counts a confirmed message that was never delivered, and checks whether its loss is allowed.
func (t *trial) lost(m *message) {
	v := &t.verdict
	v.Lost++
	switch {
	case !m.by.source:
		v.fault("lost by the promoted", "%s was confirmed by the promoted cluster and lost", m.id)
	case t.kind.lossless:
		v.fault("lost", "%s was confirmed and lost", m.id)
	}
	if since, told := t.since[t.group(m.vhost)]; told && m.confirmed.Before(since) {
		v.fault("unbound", "%s was confirmed %v before the time from which on the report says that something may be missing",
			m.id, since.Sub(m.confirmed))
	}
	if age := t.contact.Sub(m.confirmed); v.Lost == 1 || age > v.Tail {
		v.Tail = age
	}
}

// gaps checks that only a suffix of each group's log was lost: no message may survive that was sent
// after a lost one was confirmed. Resent replies are exempt, because the promoted cluster may have
// received them directly.
func (t *trial) gaps(oldest map[uint64]*message) {
	for _, m := range t.h.messages {
		o, l := oldest[t.group(m.vhost)], t.lives[m.id]
		if m.again > 0 && (m.route == replies || m.route == direct) {
			continue
		}
		if o == nil || l == nil || !l.promoted || !m.by.source || m.confirmed.IsZero() || !m.sent.After(o.confirmed) {
			continue
		}
		t.verdict.fault("gap", "%s is there, and %s, which was confirmed before it was sent, is lost", m.id, o.id)
	}
}

// doubled finds messages that one cluster delivered twice without the redelivered flag. It also
// finds those that both clusters delivered as new, although the first delivery must have been
// replicated.
func (t *trial) doubled() {
	type key struct{ id, queue string }
	type side struct {
		source, promoted int
		first            time.Time
	}
	fresh := map[key]*side{}
	for _, s := range t.h.seen {
		if s.redelivered {
			continue
		}
		x := fresh[key{s.id, s.queue}]
		if x == nil {
			x = &side{}
			fresh[key{s.id, s.queue}] = x
		}
		if s.by.source {
			x.source++
			x.first = s.at
		} else {
			x.promoted++
		}
	}
	for k, x := range fresh {
		switch {
		case x.source > 1 || x.promoted > 1:
			t.verdict.fault("doubled", "%s came to %s as new %d times from the source and %d times from the promoted cluster",
				k.id, k.queue, x.source, x.promoted)
		case x.source == 1 && x.promoted == 1 && (t.kind.whole || t.deliveryReplicated(k.id, x.first)):
			t.verdict.fault("doubled", "%s came to %s as new from both, from the source %v before the last contact",
				k.id, k.queue, t.contact.Sub(x.first))
		}
	}
}

// deliveryReplicated reports whether the promoted cluster must know that the primary delivered a
// message at a time. A direct reply leaves no state, so one that was sent again is new.
func (t *trial) deliveryReplicated(id string, at time.Time) bool {
	m := t.h.messages[id]
	return m != nil && (m.route != direct || m.again == 0) && t.survives(m.vhost, at)
}

// served records a violation if a node of the primary served a client while it was fenced, or after
// a switchover.
func (t *trial) served(id, what string, by place, at time.Time) {
	if !by.source {
		return
	}
	for _, s := range t.fenced[by.node] {
		if at.After(s.from.Add(grace)) && (s.to.IsZero() || at.Before(s.to)) {
			t.verdict.fault("served", "node %d of the source %s %s %v after it was fenced", by.node, what, id, at.Sub(s.from))
			return
		}
	}
	if t.kind.whole && !t.next.IsZero() && at.After(t.next.Add(grace)) {
		t.verdict.fault("served by both", "node %d of the source %s %s %v after the promoted cluster began to serve",
			by.node, what, id, at.Sub(t.next))
	}
}
