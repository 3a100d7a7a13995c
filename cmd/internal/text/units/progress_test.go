package units

import (
	"testing"
	"time"
)

func TestTheRemainingTimeFollowsFromTheRateSinceTheLastRestart(t *testing.T) {
	var p Progress
	for minute, c := range []struct {
		done, total int64
		want        string
	}{
		{700, 0, "700 B so far"},
		{500, 900, "500 B of 900 B"},
		{600, 900, "600 B of 900 B, about 3m0s left"},
		{900, 900, "900 B of 900 B"},
	} {
		if got := p.Describe(time.Unix(60*int64(minute), 0), c.done, c.total); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
