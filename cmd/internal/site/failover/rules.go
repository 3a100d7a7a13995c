package failover

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// Kind is the kind of an Action.
type Kind uint8

// The kinds of action.
const (
	Wait        Kind = iota
	Save             // replace the cluster's State, if it is at State.Revision-1
	Write            // replace the witness's record, if it is at Record.Seq-1
	GuardData        // commit Guard in the data groups
	GuardAll         // commit Guard in all groups
	FenceSelf        // fence all groups in favour of Record.Active
	PromoteSelf      // promote this standby to Record.Generation
)

// Action is the next step of a site. Every action remains safe however late it takes effect, and
// however old the state from which it was decided.
type Action struct {
	Kind   Kind
	State  State
	Record Record
	Guard  entry.Guard
}

// Decide returns the next step of the node that leads a site's system group. It is a pure function.
// link/DESIGN.md explains the rules that the comments name.
func Decide(s *Site, n *Node, now Time) Action {
	switch {
	case n.Leads == 0, s.Held():
		return Action{}
	case n.Known.Seq > s.State.Seen.Seq && !n.Known.renews(s.State.Seen):
		return save(s, func(st *State) { st.Seen, st.Won = n.Known, st.Won || (s.Standby && s.owns(n.Known)) })
	case s.Standby:
		return decideStandby(s, n, now)
	}
	return decidePrimary(s, n, now)
}

func save(s *Site, change func(*State)) Action {
	a := Action{Kind: Save, State: s.State}
	a.State.Revision++
	change(&a.State)
	return a
}

// write returns the action that replaces the witness's record by one that names this cluster as
// active.
func write(s *Site, n *Node, generation uint64, guard entry.Guard) Action {
	return Action{Kind: Write, Record: Record{
		Pair: n.Known.Pair, Seq: n.Known.Seq + 1, Generation: generation,
		Active: s.Cluster, Standby: guard.Standby, Guard: guard.Number, Hosts: s.Hosts,
	}}
}

func decidePrimary(s *Site, n *Node, now Time) Action {
	r, set, top := n.Known, s.State.Settings, s.top()
	switch {
	case r.Generation > s.Generation && !s.Fenced: // rule Finish: the standby has won, so this primary fences itself
		return Action{Kind: FenceSelf, Record: r}
	case s.Retracts(r) && n.reaches(s, now):
		return write(s, n, s.Generation, entry.Guard{Number: top.Number})
	case r.Generation > s.Generation, s.Stopped, !s.On():
		return Action{}
	case set.Paused && set.PausedUntil != 0 && s.Wall >= set.PausedUntil:
		return save(s, func(st *State) { st.Settings.Resume() })
	case r.Seq > 0 && r.Generation < s.Generation && n.reaches(s, now):
		return write(s, n, s.Generation, entry.Guard{}) // update the record after a manual promotion
	}
	if even, ok := release(s, r); ok {
		return Action{Kind: GuardAll, Guard: even}
	}
	if top.Holds() {
		if a := decideHeld(s, n, top, now); a.Kind != Wait || s.State.Waived < top.Number || set.Paused {
			return a
		}
	}
	current := !r.Protected() || r.Guard <= top.Number // else this node has yet to apply that guard
	if set.Enabled && current && s.owns(r) && n.reaches(s, now) && n.Steady != 0 && now-n.Steady >= n.settle() {
		odd := (max(top.Number, r.Guard) + 1) | 1
		// rule Protect: confirms begin to wait for the standby
		return Action{Kind: GuardData, Guard: entry.Guard{Number: odd, Standby: n.Peer.Cluster}}
	}
	return Action{}
}

// release returns a guard with an even number, which stops confirms from waiting for the standby,
// if a group still needs it and the witness's record or another group already has it. The number is
// never derived from an older one: a write that timed out may still reach the witness.
func release(s *Site, r Record) (even entry.Guard, ok bool) {
	even.Off = !s.State.Settings.Enabled
	if s.owns(r) && !r.Protected() {
		even.Number = r.Guard
	}
	for _, g := range s.Guards {
		if !g.Holds() {
			even.Number = max(even.Number, g.Number)
		}
	}
	return even, slices.ContainsFunc(s.Guards, func(g entry.Guard) bool {
		return even.Over(g) && (g.Holds() || (even.Off && g.On()))
	})
}

// decideHeld returns the next action of a primary whose confirms wait for the standby, which an odd
// number in top indicates.
func decideHeld(s *Site, n *Node, top entry.Guard, now Time) Action {
	r := n.Known
	set := s.State.Settings
	waived := s.State.Waived >= top.Number
	paired := n.Peer.Cluster == top.Standby
	replaced := len(s.Chosen) > 0 && !s.eligible(top.Standby)
	// A standby that stores entries is not lost, however late they or its heartbeats are. Otherwise any client could
	// end the protection with a burst that fills the link.
	stores := paired && s.Stored != 0 && now-s.Stored < s.OnLoss
	absent := (now-max(n.Heard, n.Leads) >= s.OnLoss && !stores) || s.Stuck >= s.OnLoss
	lost := !set.Enabled || replaced || absent || torn(s, top)
	even := entry.Guard{Number: top.Number + 1, Off: !set.Enabled}
	switch {
	case !waived && paired && n.Peer.Waiver >= top.Number: // rule Waive: record the standby's promise not to take over
		return save(s, func(st *State) { st.Waived = top.Number })
	case lost && waived:
		return Action{Kind: GuardAll, Guard: even}
	case lost && s.owns(r) && r.Guard <= top.Number && within(s.Proven, set.lease(), now): // rule Expose: forbid a failover
		return write(s, n, s.Generation, even)
	case slices.ContainsFunc(s.Guards[1:], top.Over): // rule Protect: give the remaining data groups the guard
		return Action{Kind: GuardData, Guard: top}
	case top.Over(s.Guards[0]):
		// The system group is the last to get the entry that makes confirms wait. A standby that has that
		// entry then also has every vhost and user that a data group relied on before it waited.
		return Action{Kind: GuardAll, Guard: top}
	case waived || !s.owns(r):
		return Action{}
	case r.Guard < top.Number && !set.Paused && s.common() == top && paired && n.Peer.Replayed == top.Number:
		return write(s, n, s.Generation, top)
	case s.sound(now) && (!within(n.Lease, set.fresh(), now) || (paired && n.Peer.Bid == r.Seq)): // rule Renew: extend the lease
		return write(s, n, s.Generation, entry.Guard{Number: r.Guard, Standby: r.Standby})
	}
	return Action{}
}

// torn reports whether groups wait for different standbys under the same guard number, because two
// leaders have each chosen one.
func torn(s *Site, top entry.Guard) bool {
	return slices.ContainsFunc(s.Guards, func(g entry.Guard) bool { return g.Number == top.Number && g != top })
}

// alarmedAfter is the shortest time for which a standby with an alarm waits for its primary.
const alarmedAfter = time.Minute

func decideStandby(s *Site, n *Node, now Time) Action {
	r, st, top := n.Known, s.State, s.top()
	set := st.Settings
	expired := now-max(n.Granted, n.Leads) >= set.Timeout() // every lease that this site granted has ended
	silent := expired && now-n.Changed >= set.Timeout()
	// Otherwise a restart of the primary would move all publishers to a site that blocks them.
	awaitsReturn := s.Alarmed && now-max(n.Granted, n.Changed) < alarmedAfter
	switch {
	case s.owns(st.Seen) && expired: // rule Finish: the witness names this standby as active
		return Action{Kind: PromoteSelf, Record: st.Seen}
	case s.owns(st.Seen):
		return Action{}
	case n.Offered.Revision > set.Revision:
		return save(s, func(st *State) { st.Settings = n.Offered })
	case st.Bid != 0 && st.Seen.Pair != set.Pair: // the primary's claim has ended the series of records that the bid was for
		return save(s, func(st *State) { st.Bid = 0 })
	case st.Bid != 0 && r.Seq > st.Bid:
		return save(s, func(st *State) {
			st.Bid = 0
			st.Seen = r
		})
	case st.Bid != 0 && r.Seq == st.Bid && silent: // rule Fail over: claim the witness's record
		return write(s, n, r.Generation+1, entry.Guard{})
	case st.Bid != 0:
		return Action{}
	case silent && !awaitsReturn && n.reaches(s, now) && obstacle(s, r) == "":
		// The bid is stored before the witness is written. After a crash between the two, the next leader would otherwise
		// not know that the record may already name this site.
		return save(s, func(st *State) {
			st.Bid = r.Seq
			st.Seen = r
		})
	case top.Holds() && top.Standby == s.Cluster && st.Waiver < top.Number &&
		(set.Paused || !set.Enabled || (n.Peer.Stranded && within(n.PeerAt, set.lease(), now))):
		return save(s, func(st *State) { st.Waiver = top.Number }) // rule Waive: promise not to take over
	}
	return Action{}
}

// obstacle returns why a standby may not try to take over, given the witness's record r, or "".
func obstacle(s *Site, r Record) string {
	switch set := s.State.Settings; {
	case !set.Enabled:
		return "automatic failover is not enabled"
	case set.Paused:
		return "automatic failover is paused"
	case r.Seq == 0 || r.Active != s.Source || r.Generation != s.Generation:
		return "the witness does not name this standby's primary as the active site"
	case !r.Protected():
		return "the primary confirms without waiting for this standby"
	case r.Standby != s.Cluster:
		return "the primary is paired with another standby, cluster " + r.Standby
	case s.State.Waiver >= r.Guard:
		return "this standby gave up automatic failover during a pause or an outage of the witness"
	case s.Diverged:
		return "this standby's state differs from the primary's"
	case s.Damaged: // its promotion would fence the only site that has all confirmed messages
		return "this standby has damaged or missing data"
	case !s.guardedBy(entry.Guard{Number: r.Guard, Standby: s.Cluster}):
		return "this standby's log does not match the witness's record"
	}
	return ""
}

// Resume ends a pause of automatic failover.
func (s *Settings) Resume() {
	s.Revision++
	s.Paused = false
	s.PausedUntil = 0
}
