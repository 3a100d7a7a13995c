package simtest

import "testing"

// electionTicks is the simulation's election timeout.
const electionTicks = 15

// served submits a value each tick on all nodes except the given one, and returns how many values
// one of those nodes has applied.
func (s *Sim) served(but *simNode, ticks int) (applied int) {
	other := s.nodes[but.id%3+1]
	before := len(other.machine.Values())
	for range ticks {
		for _, id := range s.ids {
			if id != but.id {
				s.nodes[id].submit()
			}
		}
		s.tick(0)
	}
	return len(other.machine.Values()) - before
}

func TestALeaderWhoseDiskHangsTransfersItsLeadership(t *testing.T) {
	s, old := formed(t, 3)
	before, _, _ := old.machine.Incarnation(old.id)
	old.hang(true)
	s.served(old, electionTicks+5)
	if now := s.leader(); now == nil || now == old {
		t.Fatalf("no other leads: %s", s.describe())
	}
	if n := s.served(old, 20); n < 30 {
		t.Errorf("the others have applied %d of some 40 values", n)
	}
	if after, _, _ := s.leader().machine.Incarnation(old.id); old.open != nil || after == before {
		t.Errorf("its clients are not let go here, or not with the others: incarnation %d, was %d", after, before)
	}
	s.heal()
	s.endsWell(t)
}

func TestAFollowerWhoseDiskHangsDisconnectsOnlyItsOwnClients(t *testing.T) {
	s, leader := formed(t, 3)
	follower := s.nodes[leader.id%3+1]
	term := leader.node.Group(0).Status().Term
	before, _, _ := leader.machine.Incarnation(follower.id)
	follower.hang(true)
	if n := s.served(follower, 4*electionTicks); n < 8*electionTicks-10 {
		t.Errorf("the others have applied %d of %d values", n, 8*electionTicks)
	}
	if now := leader.node.Group(0).Status(); now.Role != "leader" || now.Term != term {
		t.Errorf("the leader of term %d is %s of term %d", term, now.Role, now.Term)
	}
	if after, _, _ := leader.machine.Incarnation(follower.id); follower.open != nil || after == before {
		t.Errorf("its clients are not let go here, or not with the others: incarnation %d, was %d", after, before)
	}
	s.heal()
	s.endsWell(t)
}

// If all disks hang, no other node would be a better leader. The cluster must continue unchanged
// once the disks respond.
func TestTheLeaderStaysIfAllDisksHang(t *testing.T) {
	s, leader := formed(t, 3)
	term := leader.node.Group(0).Status().Term
	for _, id := range s.ids {
		s.nodes[id].hang(true)
		s.nodes[id].submit()
	}
	for range 10 * electionTicks {
		s.tick(0)
	}
	s.heal()
	s.endsWell(t)
	if now := leader.node.Group(0).Status(); now.Role != "leader" || now.Term != term || s.Unregistered != 0 {
		t.Errorf("the leader of term %d is %s of term %d, %d registrations were lost", term, now.Role, now.Term, s.Unregistered)
	}
}
