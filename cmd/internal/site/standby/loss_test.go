package standby

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

func TestTheRecoveryPointOfAFencedClusterPrecedesEveryPromotion(t *testing.T) {
	fence := core.Fence{Fenced: true, By: entry.Generation{Number: 2, Cluster: "second"}}
	first := replication.Hold{Name: ReaderName("first"), Positions: map[uint64]uint64{0: 3, 1: 5}}
	second := replication.Hold{Name: ReaderName("second"), Positions: map[uint64]uint64{0: 8, 1: 9}}
	stampAt := func(_, index uint64) int64 { return int64(index) * 1000 }
	for name, c := range map[string]struct {
		holds []replication.Hold
		want  int64
	}{
		"one standby":                    {[]replication.Hold{second}, 9000},
		"an earlier standby":             {[]replication.Hold{first, second}, 5000},
		"the successor reported nothing": {[]replication.Hold{first}, 0},
	} {
		if got := findSuccessor(fence, c.holds).promotedAfter(stampAt); got != c.want {
			t.Errorf("%s: the recovery point is %d, want %d", name, got, c.want)
		}
	}
}
