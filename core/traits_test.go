package core

import (
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// traits are the features that can be combined in one queue. A feature counts only while it is in
// use, not merely configured.
var traits = []struct {
	name string
	has  func(*queueView) bool
}{
	{"expiring message", func(v *queueView) bool { return v.flags&flagNoted != 0 && v.expiring }},
	{"several priorities", func(v *queueView) bool { return v.lanes > 1 }},
	{"single active of several", func(v *queueView) bool { return v.set.SingleActive && v.consumers.len() > 1 }},
	{"full, drops", func(v *queueView) bool { return v.trims && v.full() }},
	{"full, rejects", func(v *queueView) bool { return v.rejects() && v.full() }},
	{"limit of bytes", func(v *queueView) bool { return v.set.MaxBytes != none }},
	{"dead-letters", func(v *queueView) bool { return v.set.DeadLetters }},
	{"holds dead letters", func(v *queueView) bool { return v.flags&flagSideData != 0 }},
	{"failed deliveries", func(v *queueView) bool { return v.flags>>countShift != 0 && v.set.DeliveryLimit != none }},
	{"waits for its retry", func(v *queueView) bool { return v.delayed.len() > 0 }},
	{"expires itself", func(v *queueView) bool { return v.set.Expires != none }},
	{"exclusive", func(v *queueView) bool { return v.Owner != 0 }},
	{"auto-delete", func(v *queueView) bool { return v.AutoDelete }},
	{"in pieces", func(v *queueView) bool { return v.flags&flagInPieces != 0 }},
	{"no-ack, unwritten", func(v *queueView) bool { return v.flags&flagNoAck != 0 }},
	{"settlement in a transaction", func(v *queueView) bool { return v.flags&flagGathered != 0 }},
	{"owed to a resumed session", func(v *queueView) bool { return v.flags&flagOwed != 0 }},
	{"got with basic.get", func(v *queueView) bool { return v.gets }},
	{"claimed consumer", func(v *queueView) bool { return v.claims }},
	{"consumer priorities", func(v *queueView) bool { return v.ranks }},
	{"limit of a channel", func(v *queueView) bool { return v.global }},
	{"purged, in pieces", func(v *queueView) bool { return v.pendingPurges }},
	{"policy", func(v *queueView) bool { return v.policy != nil || v.operator != nil }},
	{"vhost waits to route", func(v *queueView) bool { return v.routing }},
}

// queueView is a queue with a summary of its messages and consumers.
type queueView struct {
	*queue
	flags                                                         uint32 // the union of its messages' flags
	expiring, gets, claims, ranks, global, pendingPurges, routing bool
	lanes                                                         int
}

func (v *queueView) full() bool {
	return (v.set.MaxLength != none && int64(v.ready.Len()) >= v.set.MaxLength) || (v.set.MaxBytes != none && v.bodies > 0)
}

// Together counts, for each pair of features, how often both were in use in one queue after an
// entry.
type Together struct {
	pairs   [32][32]int
	entries int
}

// Audit counts the feature pairs in m, and then audits it.
func (t *Together) Audit(m *Machine) error {
	t.entries++
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			t.count(viewOf(m, q))
		}
	}
	return m.Audit()
}

func (t *Together) count(v *queueView) {
	var at []int
	for i := range traits {
		if traits[i].has(v) {
			at = append(at, i)
		}
	}
	for _, a := range at {
		for _, b := range at {
			t.pairs[a][b]++
		}
	}
}

func viewOf(m *Machine, q *queue) *queueView {
	v := &queueView{queue: q}
	note := func(r *ready.Ref) {
		v.flags |= r.Flags
		v.expiring = v.expiring || q.expiresAt(r) != 0
	}
	q.ready.Each(func(r ready.Ref) { note(&r) })
	for i := range q.ready.Count() {
		v.lanes += min(q.ready.Lane(i).Len(), 1)
	}
	m.sessions.each(func(s *session) {
		if s.vhost != q.vhost {
			return
		}
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) {
				if r.Queue == q.ID {
					note(&r.Ref)
					v.gets = v.gets || r.Consumer == 0
				}
			})
		}
	})
	for c := range q.consumers.all() {
		v.claims = v.claims || c.Claim
		v.ranks = v.ranks || c.Priority != q.consumers.oldest().Priority
		v.global = v.global || c.channel.Limit > 0
	}
	for _, x := range q.vhost.pendingPurges {
		v.pendingPurges = v.pendingPurges || x.Queue == q.ID
	}
	q.vhost.eachDelayed(func(x *delayed) { v.routing = v.routing || x.Queue == 0 })
	return v
}

// String returns a matrix of the counts of feature pairs, and lists the pairs that never occurred.
func (t *Together) String() string {
	var out, never strings.Builder
	fmt.Fprintf(&out, "%d entries\n", t.entries)
	for i := range traits {
		fmt.Fprintf(&out, "%2d %-28s", i, traits[i].name)
		for k := range i + 1 {
			fmt.Fprintf(&out, " %6d", t.pairs[i][k])
			if t.pairs[i][k] == 0 {
				fmt.Fprintf(&never, "never together: %s, %s\n", traits[k].name, traits[i].name)
			}
		}
		out.WriteByte('\n')
	}
	return out.String() + never.String()
}
