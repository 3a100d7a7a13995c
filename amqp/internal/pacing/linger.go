package pacing

import (
	"sync/atomic"
	"time"
)

// linger delays a busy client's publishes so that more of them share an entry. Without it about a
// dozen do.
//
// Never delay publishes whose confirms the client is blocked on. The client's window is estimated
// as its recent peak of unconfirmed publishes, and only a share of that may wait. Nothing waits
// when the window is full, which is always so for a client that awaits each confirm, or when the
// client has gone quiet.
type linger struct {
	answered  atomic.Uint64 // publishes confirmed or nacked; any goroutine adds to it
	published uint64
	submitted uint64    // publishes submitted as urgent; the rest are waiting
	since     time.Time // when the current wait began; zero if there is none
	quiet     bool      // the last read timed out, and no read has brought bytes since

	lastSubmit time.Time
	interval   time.Duration // moving average of the time between submits that ended a wait

	delay    time.Duration // longest wait at the measured rate
	measured time.Time     // when the rate was last measured
	counted  uint64        // the value of published when the rate was last measured

	peaks   [2]uint64 // highest numbers of unconfirmed publishes, in this period and the previous one
	rotated time.Time // when this period began
	wide    time.Time // when lingerBriskWindow publishes were last unconfirmed
}

func (l *linger) waiting() bool { return l.published > l.submitted }

// due reports whether the waiting publishes must be submitted now.
func (l *linger) due(now time.Time) bool {
	if took := now.Sub(l.measured); took >= lingerRatePeriod {
		l.delay = l.delayAt(float64(l.published-l.counted)/took.Seconds(), now)
		l.measured = now
		l.counted = l.published
	}
	if now.Sub(l.rotated) >= lingerPeakPeriod {
		l.peaks = [2]uint64{0, l.peaks[0]}
		l.rotated = now
	}
	if l.since.IsZero() {
		l.since = now
	}
	unconfirmed := l.published - min(l.answered.Load(), l.published)
	l.peaks[0] = max(l.peaks[0], unconfirmed)
	window := max(l.peaks[0], l.peaks[1])
	if unconfirmed >= lingerBriskWindow {
		l.wide = now
	}
	return l.quiet || unconfirmed == window ||
		(l.published-l.submitted)*lingerWindowShare >= window || now.Sub(l.since) >= l.delay
}

// delayAt returns how long publishes may be delayed for batching, at a given rate in publishes per
// second.
func (l *linger) delayAt(rate float64, now time.Time) time.Duration {
	switch {
	case rate >= lingerBusyRate:
		return lingerBusyDelay
	case rate >= lingerBriskRate && now.Sub(l.wide) < lingerWidePeriod:
		return lingerBriskDelay
	}
	return 0
}

// submit records that the waiting publishes are submitted now, and updates the average time between
// submissions. waited is true if the previous read's commands were delayed for batching.
func (l *linger) submit(now time.Time, waited bool) {
	var sample time.Duration
	if waited {
		sample = min(now.Sub(l.lastSubmit), 2*lingerBusyDelay)
	}
	l.interval += (sample - l.interval) / 8
	l.submitted = l.published
	l.since = time.Time{}
	l.lastSubmit = now
}
