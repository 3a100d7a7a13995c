package failover

import (
	"hash/maphash"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// leaseWorld models a primary and a standby that may take over, with a clock that ticks in whole
// seconds. Every message, write and proposal may be delayed for any time, and the standby's leader
// may be replaced.
type leaseWorld struct {
	now              Time
	primary, standby Node
	state            State // the standby's replicated state
	term             uint64
	record           Record
	promoted         bool

	answer, ack Time   // stamps under way; 0 for none
	renewal     Record // the primary's write under way
	renewed     Time   // when the primary's write began
	landed      bool   // the witness has stored the write, and its acknowledgement is in flight
	late        Action // the standby's action under way
}

// leaseRules are the parts of the lease logic that a test can replace with deliberately faulty
// ones.
type leaseRules struct {
	decide func(*Site, *Node, Time) Action
	wrote  func(n *Node, s *Site, r Record, asked, now Time)
}

var (
	leaseSettings = Settings{Revision: 1, Pair: "pair", Enabled: true}
	leaseGuards   = []entry.Guard{{Number: 1, Standby: "B"}}
	leaseRecord   = Record{Pair: "pair", Seq: 2, Active: "A", Standby: "B", Guard: 1}
)

func (w *leaseWorld) sites() (primary, standby Site) {
	primary = Site{
		Cluster: "A", Guards: leaseGuards, State: State{Settings: leaseSettings, Seen: leaseRecord},
		Term: 1, Proven: w.now, OnLoss: time.Hour,
	}
	standby = Site{Cluster: "B", Standby: true, Source: "A", Guards: leaseGuards, State: w.state, Term: w.term, Led: w.now}
	return primary, standby
}

// leaseSteps are the model's transitions. Each changes the model's state, or does nothing if it
// does not apply.
func leaseSteps(r leaseRules) []func(w *leaseWorld, p, s *Site) {
	return []func(w *leaseWorld, p, s *Site){
		func(w *leaseWorld, _, _ *Site) { w.now += time.Second },
		func(w *leaseWorld, _, _ *Site) { w.answer = w.now },
		func(w *leaseWorld, _, s *Site) {
			if w.answer != 0 && w.standby.HearPrimary(s, Note{Cluster: "A", Sound: true}, w.now) {
				w.ack = w.answer
			}
			w.answer, w.standby.Heard = 0, 0
		},
		func(w *leaseWorld, _, _ *Site) {
			w.primary.Extend(w.ack)
			w.ack = 0
		},
		func(w *leaseWorld, p, _ *Site) {
			if a := r.decide(p, &w.primary, w.now); a.Kind == Write && w.renewed == 0 && a.Record.Seq <= leaseRecord.Seq+1 {
				w.renewal, w.renewed = a.Record, w.now
			}
		},
		func(w *leaseWorld, p, _ *Site) {
			switch {
			case w.landed:
				r.wrote(&w.primary, p, w.renewal, w.renewed, w.now)
				w.renewal = Record{}
				w.renewed = 0
				w.landed = false
			case w.renewal.Seq == w.record.Seq+1:
				w.record, w.landed = w.renewal, true
			}
		},
		func(w *leaseWorld, _, s *Site) { w.standby.Read(s, w.record, w.standby.Known, w.now, w.now) },
		func(w *leaseWorld, _, s *Site) {
			if w.late.Kind == Wait {
				w.late = r.decide(s, &w.standby, w.now)
			}
		},
		(*leaseWorld).land,
		func(w *leaseWorld, _, s *Site) {
			if w.term == 1 {
				w.term = 2
				s.Term = 2
				w.standby = Node{}
				w.standby.Observe(s, w.now)
			}
		},
	}
}

func (w *leaseWorld) land(_, s *Site) {
	switch a := w.late; {
	case a.Kind == Save && a.State.Revision == w.state.Revision+1:
		w.state, s.State = a.State, a.State
		w.standby.Observe(s, w.now)
	case a.Kind == Write && a.Record.Seq == w.record.Seq+1:
		w.record = a.Record
	case a.Kind == PromoteSelf:
		w.promoted = true
	}
	w.late = Action{}
}

// checkLease searches every run of a given length. It reports how many states have a promoted
// standby, and whether the primary serves in one of them.
func checkLease(r leaseRules, length time.Duration) (promoted int, overlap bool) {
	first := leaseWorld{now: modelNow, term: 1, record: leaseRecord, state: State{Settings: leaseSettings, Seen: leaseRecord}}
	p, s := first.sites()
	first.primary.Observe(&p, first.now)
	first.standby.Observe(&s, first.now)
	seed := maphash.MakeSeed()
	seen := map[uint64]bool{}
	steps := leaseSteps(r)
	var w, next leaseWorld
	for stack := []leaseWorld{first}; len(stack) > 0; {
		w, stack = stack[len(stack)-1], stack[:len(stack)-1]
		if p, _ = w.sites(); w.promoted {
			promoted++
			if w.primary.Keeps(&p, w.now) {
				return promoted, true
			}
		}
		for _, step := range steps {
			next = w
			p, s = w.sites()
			step(&next, &p, &s)
			if next.now > modelNow+length || next == w {
				continue
			}
			if h := maphash.Comparable(seed, next); !seen[h] {
				seen[h], stack = true, append(stack, next)
			}
		}
	}
	return promoted, false
}

func TestTheLeaseEndsBeforeTheStandbyIsPromoted(t *testing.T) {
	length := 3 * time.Second
	if *long {
		length = 4 * time.Second
	}
	promoted, overlap := checkLease(leaseRules{Decide, (*Node).Wrote}, length)
	if overlap || promoted == 0 {
		t.Fatalf("%d states with a promoted standby; the primary serves in one: %v", promoted, overlap)
	}
}

func TestAWeakenedLeaseOverlapsWithTheStandby(t *testing.T) {
	forgetting := func(forget func(*Node)) leaseRules {
		return leaseRules{func(s *Site, n *Node, now Time) Action {
			x := *n
			forget(&x)
			return Decide(s, &x, now)
		}, (*Node).Wrote}
	}
	for name, r := range map[string]leaseRules{
		"a new leader does not wait":    forgetting(func(n *Node) { n.Leads, n.Changed = 1, 1 }),
		"grants are forgotten":          forgetting(func(n *Node) { n.Granted = 0 }),
		"renewals are ignored":          forgetting(func(n *Node) { n.Changed = 1 }),
		"a renewal counts from its end": {Decide, func(n *Node, s *Site, r Record, _, now Time) { n.Wrote(s, r, now, now) }},
	} {
		if _, overlap := checkLease(r, 3*time.Second); !overlap {
			t.Errorf("%s: the model check finds no overlap", name)
		}
	}
}
