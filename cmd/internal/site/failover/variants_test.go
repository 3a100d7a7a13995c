package failover

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// misled returns a deliberately faulty decision function, which runs the real failover rules on a
// falsified copy of their input.
func misled(falsify func(s *Site, n *Node)) rules {
	return deciding(func(s *Site, n *Node, now Time) Action {
		site, node := *s, *n
		site.Guards = slices.Clone(s.Guards)
		falsify(&site, &node)
		return Decide(&site, &node, now)
	})
}

// amended returns a deliberately faulty decision function, which runs the real failover rules and
// changes their result.
func amended(amend func(a Action, s *Site, n *Node) Action) rules {
	return deciding(func(s *Site, n *Node, now Time) Action { return amend(Decide(s, n, now), s, n) })
}

func deciding(decide func(*Site, *Node, Time) Action) rules {
	r := realRules
	r.decide = decide
	return r
}

func with(change func(*rules)) rules {
	r := realRules
	change(&r)
	return r
}

func exposes(a Action, s *Site) bool {
	return a.Kind == Write && !s.Standby && !a.Record.Protected() && a.Record.Guard > s.top().Number
}

func TestEachWeakenedVariantFails(t *testing.T) {
	const loss, outage = "a confirmed message is lost", "nobody serves"
	for _, v := range []struct {
		name, want string
		rules      rules
	}{
		{"degrading locally", loss, amended(func(a Action, s *Site, _ *Node) Action {
			if exposes(a, s) {
				return Action{Kind: GuardAll, Guard: entry.Guard{Number: a.Record.Guard}}
			}
			return a
		})},
		{"exposing on a read", loss, amended(func(a Action, s *Site, n *Node) Action {
			if exposes(a, s) && !n.Known.Protected() {
				return Action{Kind: GuardAll, Guard: entry.Guard{Number: a.Record.Guard}}
			}
			return a
		})},
		{"unordered guards", loss, with(func(r *rules) {
			r.over = func(g, o entry.Guard) bool { return g.Over(o) || (g.Number == 2 && o.Number == 3) }
		})},
		{"guarding group 0 alone", loss, deciding(func(s *Site, n *Node, now Time) Action {
			site, node := *s, *n
			site.Guards, node.Peer.Replayed = s.Guards[:1], s.Guards[0].Number
			a := Decide(&site, &node, now)
			if a.Kind == GuardData {
				a.Kind = GuardAll
			}
			return a
		})},
		{"not waiting for the standby", loss, misled(func(s *Site, n *Node) {
			if n.Peer.Replayed = s.top().Number; s.Standby && n.Known.Protected() {
				s.Guards[0] = entry.Guard{Number: n.Known.Guard, Standby: s.Cluster}
				s.Guards[1] = s.Guards[0]
			}
		})},
		{"a bid that times out", loss, amended(func(a Action, s *Site, n *Node) Action {
			if s.State.Bid != 0 && n.Contact == 0 {
				return save(s, func(st *State) { st.Bid = 0 })
			}
			return a
		})},
		{"waiving beside an open bid", loss, amended(func(a Action, s *Site, n *Node) Action {
			if s.State.Bid != 0 && n.Contact == 0 && s.State.Waiver < s.top().Number {
				return save(s, func(st *State) { st.Waiver = s.top().Number })
			}
			return a
		})},
		{"a restored witness", loss, with(func(r *rules) { r.restore = true })},
		{"checking the guard again at the promotion", outage, amended(func(a Action, s *Site, n *Node) Action {
			if a.Kind == PromoteSelf && s.common().Number != n.Known.Guard {
				return Action{}
			}
			return a
		})},
		{"beats without the record", outage, with(func(r *rules) { r.privateBeats = true })},
	} {
		t.Run(v.name, func(t *testing.T) {
			s := scope{guard: 2, seq: 3, lossOnly: v.want == loss}
			if v.name == "unordered guards" {
				s.guard, s.again = 3, true
			}
			_, violation := check(v.rules, s)
			if !strings.HasPrefix(violation, v.want) {
				t.Fatalf("the model check finds %q, want %q", violation, v.want)
			}
		})
	}
	t.Run("unheld deliveries", func(t *testing.T) {
		for seed := range uint64(200) {
			if _, violation := simulate(with(func(r *rules) { r.unheld = true }), seed); strings.HasPrefix(violation, "a delivery") {
				return
			}
		}
		t.Fatal("the simulation finds no delivery that the promoted cluster lacks")
	})
}
