package failover

import "fmt"

// Unprotected returns why the standby would not take over if the primary were lost now, or "".
func Unprotected(s *Site, n *Node, now Time) string {
	r, set, top := n.Known, s.State.Settings, s.top()
	switch {
	case s.Standby && s.owns(r):
		return "this standby is taking over"
	case s.Standby && obstacle(s, r) != "", !set.Enabled, set.Paused:
		return obstacle(s, r)
	case s.Standby && !n.reaches(s, now):
		return "this standby cannot use the witness"
	case s.Standby && !s.sound(now):
		return "this standby has no quorum for some of its data"
	case s.Standby && within(n.PeerAt, set.Timeout(), now) && !n.Peer.Witness:
		return "the primary cannot use the witness"
	case s.Standby:
		return ""
	case s.Stopped, r.Generation > s.Generation:
		return "this site is no longer the primary"
	case s.Held():
		return "another site may be active"
	case s.State.Claims:
		return "this site's claim has not reached the witness yet"
	case !n.Serves(s, now):
		return "this site's lease has ended, so the standby may have taken over already"
	case top.Holds() && s.State.Waived < top.Number && s.owns(r) && r.Guard == top.Number:
		return n.threatened(s, now)
	case n.unfit(s, now) != "":
		return n.unfit(s, now)
	case !n.reaches(s, now):
		return "the primary cannot use the witness"
	case !s.owns(r):
		return "the witness names cluster " + r.Active + " as the active site"
	case n.Exposure > 0 && now-n.Steady < n.settle():
		return fmt.Sprintf("the standby has to keep up for %v first", n.settle())
	}
	return "the standby is catching up"
}

// threatened returns why the standby could not take over although the witness's record allows it,
// or "".
func (n *Node) threatened(s *Site, now Time) string {
	switch set := s.State.Settings; {
	case !within(n.Heard, set.Timeout(), now):
		return "the standby is unreachable"
	case !within(n.PeerAt, 2*set.Timeout(), now): // longer than an election
		return "the standby has no leader"
	case !n.Peer.Sound:
		return "the standby has no quorum for some of its data"
	case n.Peer.Damaged:
		return "the standby has damaged or missing data"
	case !n.Peer.Witness:
		return "the standby cannot use the witness"
	case !n.reaches(s, now):
		return "the primary cannot use the witness"
	}
	return ""
}

// Dependent reports whether the primary would stop serving without its standby: it cannot use the
// witness, and the standby has not yet promised not to take over.
func Dependent(s *Site, n *Node, now Time) bool {
	if !s.Standby {
		return !s.Stopped && !s.Disarmed() && !n.reaches(s, now)
	}
	top := s.top()
	timeout := s.State.Settings.Timeout()
	hasWitness := within(n.PeerAt, timeout, now) && n.Peer.Witness
	return top.Holds() && top.Standby == s.Cluster && s.State.Waiver < top.Number && within(n.Heard, timeout, now) && !hasWitness
}

// Disarmed reports whether a primary knows that no standby will take over.
func (s *Site) Disarmed() bool {
	top := s.top()
	return !top.Holds() || s.State.Waived >= top.Number
}

// AwaitedStandby names the standby for which confirms wait. After a standby was replaced, that may
// still be the former one.
func (s *Site) AwaitedStandby() string {
	if top := s.top(); top.Holds() {
		return "the standby cluster " + top.Standby
	}
	return "the standby"
}

// Restart returns the witness record to write when failover is enabled. found is the witness's
// current record, or the zero Record. The new record allows no failover yet, so writing it is safe
// whether or not confirms wait for the standby.
func Restart(s *Site, n *Node, found Record, pair string) Record {
	guard := s.top().Number
	if s.owns(found) {
		guard = max(guard, found.Guard)
	}
	return Record{
		Pair: pair, Seq: max(found.Seq, n.Known.Seq, s.State.Seen.Seq) + 1, Generation: s.Generation,
		Active: s.Cluster, Guard: (guard + 1) &^ 1, Hosts: s.Hosts,
	}
}

// Force records that the standby has promised not to take over, although it has not. If it takes
// over nonetheless, both sites confirm publishes.
func (s *Site) Force(st *State) { st.Waived = s.top().Number }
