package scrub

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestTheCheckTakesAHundredthOfTheTimeAndTwoMiBASecond(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		for _, each := range []time.Duration{0, time.Microsecond, time.Millisecond, 20 * time.Millisecond} {
			const reads, size = 1000, 16 << 10
			began := time.Now()
			p := pacer{ctx: t.Context(), total: new(atomic.Uint64), woke: began}
			for range reads {
				time.Sleep(each)
				_ = p.pace(size)
			}
			_ = p.rest()
			if took := time.Since(began); took < 100*reads*each || reads*size/took.Seconds() > 2<<20 {
				t.Errorf("%d reads of %v each took %v", reads, each, took)
			}
		}
	})
}

func TestANodeSetsItsDataAsideOnlyIfNoOtherNeedsIt(t *testing.T) {
	unusable := condition{Damaged: true, Unusable: true}
	for _, c := range []struct {
		voters [][]uint64
		others map[uint64]condition
		may    bool
	}{
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {}}, true},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: unusable}, true},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: unusable, 3: {}}, false},
		{[][]uint64{{3, 4}}, map[uint64]condition{3: unusable, 4: unusable}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {Damaged: true}}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {Incomplete: true}}, false},
		{[][]uint64{{1, 3}, {}}, map[uint64]condition{1: {}, 3: {}}, false},
	} {
		if err := mayStartOver(2, c.voters, c.others); (err == nil) != c.may {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
