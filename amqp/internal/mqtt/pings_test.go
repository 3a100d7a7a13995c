package mqtt

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestPingsAreAnsweredUnseenOnlyWhileTheReaderIsBlocked(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var answers atomic.Bool
		var r receiver
		r.pings.interval = time.Second
		r.pings.heartbeats = func(_, beat time.Duration) { answers.Store(beat > 0) }
		for _, busy := range []time.Duration{time.Millisecond, time.Second, time.Millisecond, time.Second} {
			r.Input(nil)
			time.Sleep(busy)
			during := answers.Load()
			r.Full()
			time.Sleep(time.Minute)
			if during != (busy == time.Second) || answers.Load() {
				t.Errorf("pings are answered during a submit of %v: %v, and after it: %v", busy, during, answers.Load())
			}
		}
	})
}
