package management

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestAVhostNamesTheLimitForWhichAnyFragmentWaits(t *testing.T) {
	for want, v := range map[string]core.VhostInfo{
		"":                         {},
		limits.VhostShare.Reason(): {Backlogged: true},
		limits.Teardown.Reason():   {Backlogged: true, TearingDown: true},
	} {
		var sum totals
		for _, fragment := range []core.VhostInfo{{}, v, {}} {
			sum.add(&totals{Waiting: vhostWaiting(&fragment)})
		}
		if sum.Waiting != want {
			t.Errorf("%+v: the reason is %q, want %q", v, sum.Waiting, want)
		}
	}
}
