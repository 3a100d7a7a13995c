package simtest

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/replication"
)

func (s *growth) leader() *host {
	for _, h := range s.running() {
		if h.status().Role == "leader" {
			return h
		}
	}
	return nil
}

// await advances the simulation under client load until done returns true.
func (s *growth) await(what string, done func() bool) {
	for range 500 {
		s.tick(true)
		if done() {
			return
		}
	}
	panic("timeout: " + what)
}

// step repeats a membership request until the leader has carried it out.
func (s *growth) step(verb replication.Verb, node, other uint64) {
	done := false
	s.await("a membership change", func() bool {
		if h := s.leader(); h != nil && !done {
			h.node.node.Move(dataGroup, verb, node, other, func(err error) { done = done || err == nil })
		}
		return done
	})
}

// isolate cuts all connections except those between the given nodes.
func (s *growth) isolate(ids ...uint64) {
	for _, l := range s.net.order {
		l.blocked = !slices.Contains(ids, l.from) || !slices.Contains(ids, l.to)
	}
}

// electNobody fails if one of the nodes becomes the leader.
func (s *growth) electNobody(ids ...uint64) {
	s.isolate(ids...)
	for range 100 {
		s.tick(false)
		for _, id := range ids {
			if s.hosts[id].status().Role == "leader" {
				s.fail("node %d leads without the committed entries", id)
			}
		}
	}
}

// threeVoters makes nodes 4 and 5 learners, and node 1 the leader.
func (s *growth) threeVoters() {
	s.step(replication.Demote, 4, 0)
	s.step(replication.Demote, 5, 0)
	s.step(replication.Transfer, 1, 0)
	s.pass(10)
}

func (s *growth) pass(ticks int) {
	for range ticks {
		s.tick(true)
	}
}

func TestANodeThatHasDiscardedItsReplicaElectsNoOutdatedVoter(t *testing.T) {
	simulateSeeds(t, 3, false, func(s *growth) {
		s.threeVoters()
		s.hosts[3].crash(true)
		s.step(replication.Swap, 4, 2)
		s.step(replication.Retire, 2, 0)
		s.await("node 2 discards its replica", func() bool { return s.hosts[2].status().Remote })
		s.isolate(2, 3)
		s.nodes[3].start() // node 3 knows only the old voters 1, 2 and 3
		s.electNobody(2, 3)
	})
}

func TestAReplicaThatMayHaveLostEntriesElectsNoVoterThatLacksThem(t *testing.T) {
	simulateSeeds(t, 3, true, func(s *growth) {
		s.threeVoters()
		s.hosts[3].crash(false)
		s.hosts[2].neverSyncs = true
		s.pass(10)
		s.hosts[1].crash(false)
		s.hosts[2].disk.Crash(0)
		s.hosts[2].crash(true)
		s.nodes[2].start()
		s.nodes[3].start()
		s.electNobody(2, 3)
	})
}
