package core_test

import (
	"math/rand/v2"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
)

var slicedStorms = coretest.NewWalks("sliced", "./core -run TestTasksMeetEverythingElse", 6000, 400)

// This test runs the random commands of TestEverythingTogether with a work budget so small that
// nearly every teardown spans several entries. Timers, restarts, fences and node failures interrupt
// the teardowns. The invariants hold after every entry, replica and standby agree, and all
// teardowns finish.
func TestTasksMeetEverythingElse(t *testing.T) {
	kinds := map[int]bool{}
	slicedStorms.Run(func(seed uint64, operations int) {
		x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: slicedStorms}
		x.d = coretest.NewOf(x, core.NewSliced(pick(x, 100, 250, 600), 10))
		watchEvents(x, x.d)
		x.calm.off = true
		x.d.Audit = func(m *core.Machine) error {
			for _, kind := range core.Tasks(m) {
				kinds[kind] = true
			}
			return m.Audit()
		}
		x.storm(operations)
		for ticks := 0; len(core.Tasks(x.d.Machine)) > 0; ticks++ {
			x.ticks()
			if ticks == 1000 {
				x.Fatalf("tasks are left: %v", core.Tasks(x.d.Machine))
			}
		}
		changePlaces(x.d)
	})
	if slicedStorms.Operations() >= 6000 && len(kinds) < core.TaskKinds*3/4 {
		t.Errorf("only these of %d kinds of task occurred: %v", core.TaskKinds, kinds)
	}
}
