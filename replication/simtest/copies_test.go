package simtest

import (
	"strings"
	"testing"
)

// twin forms the same cluster twice. It returns one of them, and a node of the other that serves as
// an outdated copy of a data directory.
func twin(t *testing.T) (s *Sim, leader, older, third *simNode) {
	past, _ := formed(t, 3)
	s, leader = formed(t, 3)
	older = past.nodes[leader.id%3+1]
	older.crash()
	return s, leader, older, s.nodes[older.id%3+1]
}

func (s *Sim) restore(older *simNode) {
	n := s.nodes[older.id]
	n.crash()
	n.disk, n.machine = older.disk, older.machine
	clear(s.prints)
	s.known = 0
	n.start()
}

func (s *Sim) commit(n *simNode, values int) {
	for range values {
		n.submit()
		s.tick(0)
	}
	for range 10 {
		s.tick(0)
	}
}

func (n *simNode) says(text string) func() bool {
	return func() bool { return strings.Contains(n.node.Group(0).Status().Error, text) }
}

func TestANodeOnAnOlderCopyCatchesUp(t *testing.T) {
	s, leader, older, _ := twin(t)
	s.commit(leader, 20)
	s.restore(older)
	s.commit(leader, 20)
	s.endsWell(t)
}

func TestAnOlderCopyElectsNoLaggingNodeThatHasSeenItFurtherOn(t *testing.T) {
	s, holder, older, lagging := twin(t)
	s.commit(holder, 20)
	lagging.node.HungUp(older.id)
	s.tick(0)
	lagging.crash()
	s.commit(holder, 20)
	holder.crash()
	s.restore(older)
	lagging.start()
	s.until(300, "the older copy does not wait", func() bool { return s.nodes[older.id].node.Group(0).Status().Durability.Obstacle != "" })
	holder.start()
	s.endsWell(t)
	if n := len(lagging.machine.Values()); n != 40 {
		t.Errorf("%d of 40 values are left", n)
	}
}

func TestANodeWithEntriesThatTheLeaderLacksStopsAndKeepsThem(t *testing.T) {
	s, holder, older, lagging := twin(t)
	lagging.crash()
	s.commit(holder, 20)
	holder.machine.Checkpoint(func(error) {})
	holder.crash()
	s.restore(older)
	lagging.start()
	s.until(300, "the two do not serve", func() bool { return lagging.open != nil })
	holder.start()
	s.until(300, "the node does not notice", holder.says("entries that the cluster's leader lacks"))
	s.commit(lagging, 5)
	if kept, served := len(holder.machine.Values()), len(lagging.machine.Values()); s.err != nil || kept != 20 || served != 5 {
		t.Errorf("%d of 20 values kept, %d of 5 applied by the others, %v", kept, served, s.err)
	}
}
