package replication

import (
	"slices"
	"testing"
	"time"
)

func TestLeadersAreNotBalancedWhileThePlacementDecides(t *testing.T) {
	for _, placed := range []bool{false, true} {
		n := leaderOfFiveGroups(false)
		n.opts.Placed = func() bool { return placed }
		n.balance()
		if moves := slices.ContainsFunc(n.all(), func(g *Group) bool { return len(g.in.events) > 0 }); moves == placed {
			t.Errorf("placed is %v, and a leader moves: %v", placed, moves)
		}
	}
}

func TestAPauseOfASecondRestartsTheRecoveryFromAStall(t *testing.T) {
	for pause, stalled := range map[time.Duration]bool{recoveredAfter - 1: false, recoveredAfter: true} {
		s := stall{calm: 2}
		s.entry.Store(1)
		if s.tick(0, true, pause) != stalled {
			t.Errorf("after a pause of %v, the group should count as stalled: %v", pause, stalled)
		}
	}
}

func TestAStandbysLeaderBoundsTheEntriesThatItHasNotApplied(t *testing.T) {
	for _, c := range []struct{ entries, bytes, waitingBytes, pending, proposed int }{
		{entries: replaysInFlight - 1, pending: 1, proposed: 1},
		{bytes: windowBytes, pending: 1, proposed: 1},
		{waitingBytes: replayBytesMax, proposed: 1},
	} {
		g := elected(t)
		l := g.lead
		g.standby, l.ready = true, true
		l.entries, l.entriesBytes, l.replays = c.entries, c.bytes, replays{next: 1, bytes: c.waitingBytes}
		g.takeReplay(1, []byte("first"))
		g.takeReplay(2, []byte("second"))
		g.packReplays()
		if len(l.replays.pending) != c.pending || len(g.proposed) != c.proposed {
			t.Errorf("%+v: %d entries are pending, and %d proposed", c, len(l.replays.pending), len(g.proposed))
		}
	}
}
