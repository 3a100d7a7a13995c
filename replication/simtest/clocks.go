package simtest

import "time"

// trueTime is the time on a correct wall clock.
func (s *Sim) trueTime() time.Time { return time.UnixMilli(1_700_000_000_000).Add(s.now) }

// wall is the node's wall clock.
func (n *simNode) wall() time.Time {
	if n.id == n.sim.wrongClock {
		return n.sim.trueTime().Add(n.sim.wrongBy)
	}
	return n.sim.trueTime()
}

// missetClock sets the wall clock of one node, the same for the whole run, to a new wrong time.
func (s *Sim) missetClock() {
	const year = 365 * 24 * time.Hour
	if s.wrongClock == 0 {
		s.wrongClock = 1 + s.rng.Uint64N(3)
	}
	by := []time.Duration{0, 30 * time.Second, 24 * time.Hour, year}
	s.wrongBy = by[s.rng.IntN(len(by))] * time.Duration(1-2*s.rng.IntN(2))
}

// restartAll crashes all nodes and starts them again after a pause.
func (s *Sim) restartAll(pause time.Duration) {
	for _, id := range s.ids {
		if n := s.nodes[id]; n.node != nil {
			n.crash()
		}
	}
	s.now += pause
	for _, id := range s.ids {
		s.nodes[id].start()
	}
}

// checkStamp fails the run if one wrong clock has moved the cluster's time ahead.
func (n *simNode) checkStamp() {
	if ahead := time.UnixMilli(n.machine.Stamp()).Sub(n.sim.trueTime()); ahead > time.Second {
		n.sim.fail("node %d has applied a stamp that is %v ahead of the true time", n.id, ahead)
	}
}
