package pacing

import (
	"sync/atomic"
	"time"
)

// throttle slows the reading of a client that publishes faster than its queue is consumed, so that
// messages wait in the queue no longer than they took to get there.
//
// It does not apply if the queue has no consumers (confirms then report no backlog) or is already
// long. Nor does it apply to a connection that consumes, whose acknowledgements must not wait.
type throttle struct {
	backlog  atomic.Uint32 // ready messages, as reported with the latest confirm
	consumes atomic.Bool

	speed    float64   // bytes a second when not throttled
	since    time.Time // start of the current measurement
	bytes    int       // read in the current measurement
	slowed   bool      // the current measurement includes a pause
	due      time.Time // when the bytes read so far would have arrived at the allowed speed
	pausedAt uint64    // the number of publishes at the last pause
}

// pause counts a read, and returns how far the client is ahead of its allowed speed.
func (t *throttle) pause(bytes int, now time.Time) time.Duration {
	t.measure(bytes, now)
	n := t.backlog.Load()
	if n <= throttleBacklogMin || n > throttleBacklogMax || t.consumes.Load() || t.speed < throttleSpeedMin {
		t.due = now
		return 0
	}
	// Count bytes, not the time between reads: the client keeps writing during a pause, and the
	// next read is that much larger.
	allowed := t.speed / min(1+float64(n-throttleBacklogMin)/throttleBacklogIncrement, throttleFactorMax)
	ahead := t.due.Sub(now) + time.Duration(float64(bytes)/allowed*float64(time.Second))
	ahead = min(max(ahead, -throttlePauseMin), throttlePauseMax)
	t.due = now.Add(ahead)
	t.slowed = t.slowed || ahead > 0
	return max(ahead, 0)
}

// takes reports whether to pause reading from a fast publisher now. A short pause after only a few
// publishes is skipped, and the next one is that much longer.
func (t *throttle) takes(pause time.Duration, published uint64) bool {
	n := published - t.pausedAt
	if pause == 0 || (pause < throttlePauseMin && n < throttleBatchShort) || (pause < throttlePauseMax && n < throttleBatchLong) {
		return false
	}
	t.pausedAt = published
	return true
}

func (t *throttle) measure(bytes int, now time.Time) {
	t.bytes += bytes
	took := now.Sub(t.since)
	if took < throttleSpeedPeriod {
		return
	}
	if speed := float64(t.bytes) / took.Seconds(); !t.slowed || speed > t.speed {
		t.speed = speed
	}
	t.since = now
	t.bytes = 0
	t.slowed = false
}
