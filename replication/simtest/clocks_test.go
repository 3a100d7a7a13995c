package simtest

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/understudy-mq/understudy/replication"
)

// stampsAreTrue submits a value on every node and checks that it is not dated before it was sent.
// The simulation itself checks that no stamp is ahead.
func (s *Sim) stampsAreTrue(t *testing.T, lateMax time.Duration) {
	t.Helper()
	s.settle(600)
	sent, n := s.trueTime(), s.leader()
	if s.err != nil || n == nil {
		t.Fatalf("the cluster does not settle: %v", s.err)
	}
	n.submit()
	s.tick(0)
	s.endsWell(t)
	if late := sent.Sub(time.UnixMilli(n.machine.Stamp())); late > lateMax {
		t.Errorf("a value is dated %v before it was sent", late)
	}
}

func TestOneWrongClockDoesNotDecideTheTimeAfterAStartOrAnElection(t *testing.T) {
	for _, by := range []time.Duration{0, 24 * time.Hour, -24 * time.Hour} {
		for wrong := uint64(1); wrong <= 3; wrong++ {
			t.Run(fmt.Sprintf("node %d by %v", wrong, by), func(t *testing.T) {
				s, _ := formed(t, 3)
				s.wrongClock, s.wrongBy = wrong, by
				for _, pause := range []time.Duration{500 * time.Millisecond, time.Hour} {
					s.restartAll(pause)
					for range 2 * 10 { // until all clocks are known
						s.tick(0)
					}
					for next := uint64(1); next <= 3; next++ {
						s.settle(600)
						s.leader().node.Change(0, replication.Transfer, next, "", func(error) {})
						s.until(100, "the leader does not change", func() bool { return s.leader() == s.nodes[next] })
						if next == wrong && by != 0 { // a leader with a wrong clock relies on its peers' readings, which are delayed
							s.stampsAreTrue(t, tickTime)
						} else {
							s.stampsAreTrue(t, 0)
						}
					}
				}
			})
		}
	}
}

func TestOneWrongClockDoesNotDecideTheTimeAtAPromotion(t *testing.T) {
	for wrong := uint64(1); wrong <= 3; wrong++ {
		cryptotest.SetGlobalRandom(t, 1)
		s := NewStandby(1, 3)
		s.wrongClock, s.wrongBy = wrong, 24*time.Hour
		s.restartAll(0)
		if err := s.RunStandby(30); err != nil {
			t.Errorf("node %d a day ahead: %v", wrong, err)
		}
		s.stampsAreTrue(t, tickTime)
	}
}
