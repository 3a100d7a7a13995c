package simtest

import (
	"flag"
	"testing"

	"github.com/understudy-mq/understudy/internal/replay"
)

var (
	seedFlag = flag.Uint64("seed", 0, "run only the simulation of this seed")
	runsFlag = flag.Uint64("runs", 40, "how many seeds to run")
)

// This test runs package link under partitions, broken connections, slow nodes and leader changes,
// until a switchover or a promotion is complete.
func TestSimulatedPairKeepsItsGuaranteesAgainstLoss(t *testing.T) {
	from, to := uint64(1), *runsFlag+1
	if *seedFlag != 0 {
		from, to = *seedFlag, *seedFlag+1
	}
	met := map[string]int{}
	for seed := from; seed < to; seed++ {
		replay.Test(t, func(t *testing.T) {
			w, err := New(seed, t.TempDir())
			if err == nil {
				err = w.Run()
			}
			if err != nil {
				t.Errorf("%v\nreplay: go test ./link/simtest -run Simulated -seed %d", err, seed)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			for what, n := range w.Met {
				met[what] += n
			}
		})
	}
	t.Log(met)
	for _, what := range []string{"planned switches", "forced promotions", "cancelled switches",
		"cut roads", "new leaders", "single roads", "slow nodes",
		"deposed leaders", "stopped leaders", "source nodes alone", "source nodes stopped", "bounds", "entries lost",
		"moves at the primary", "moves at the standby", "relayed reads", "added groups"} {
		if *seedFlag == 0 && met[what] == 0 {
			t.Errorf("the simulation did not meet with %s", what)
		}
	}
}
