package health

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
)

func TestAShovelThatMovesBetweenNodesIsNoConflict(t *testing.T) {
	const shovel = "shovel orders in outbox -> pipe"
	for rival, want := range map[string]int{shovel: 0, "10.0.0.2:32919 -> 10.0.0.3:5672": 1} {
		f := Facts{Conflicts: []core.SessionConflict{{Holder: shovel, Rival: rival}}}
		if got := sessionConflicts(&f); len(got) != want {
			t.Errorf("with the rival %q, the problems are %v", rival, got)
		}
	}
}
