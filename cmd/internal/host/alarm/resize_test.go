package alarm

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAResizedPodIsNoticed(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var limit uint64
		total := refreshed(func() uint64 { return limit })
		for _, step := range []struct{ limit, want uint64 }{{4, 4}, {8, 8}, {0, 8}} {
			limit = step.limit
			if got := total(); got != step.want {
				t.Errorf("with a limit of %d, the total is %d", limit, got)
			}
			time.Sleep(totalLifetime)
		}
	})
}
