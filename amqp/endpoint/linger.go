package endpoint

import (
	"sync/atomic"
	"time"
)

const (
	// lingerMax is how long a publish waits for others.
	lingerMax = 2 * time.Millisecond
	// lingerParts is in how many parts at least what a client leaves unconfirmed goes on.
	lingerParts = 3
	// lingerRate publishes a second make a client busy.
	lingerRate = 15_000
	// From briskRate on, they wait up to briskMax, where the client has left briskWindow unconfirmed within briskMemory: who waits for
	// each handful would lose more than the node gains. Those of others never wait.
	briskRate   = 2000
	briskMax    = 700 * time.Microsecond
	briskWindow = 32
	briskMemory = 10 * time.Second
	// lingerMeasure is how long a client is watched before its rate is judged.
	lingerMeasure = 20 * time.Millisecond
	// lingerMemory is for how long it counts that a client had so many unconfirmed, and up to as long again.
	lingerMemory = time.Second
)

// linger lets the publishes of a busy client wait for its next ones. An entry costs each node a sync and several wake-ups whatever is
// in it, and libraries write each publish by itself: sent on as they come, a dozen share an entry.
//
// A client must not come to wait for what waits for it. So no more waits than a part of what it was lately seen to leave unconfirmed,
// which is nothing for who awaits each confirm, and all goes on as soon as it falls silent. It belongs to the reading goroutine.
type linger struct {
	answered  atomic.Uint64 // publishes; any goroutine adds to it
	published uint64
	handed    uint64    // of those: all others wait
	since     time.Time // they do, zero where none does
	silent    bool      // nothing has come for a moment

	ended time.Time     // the last wait, of publishes or settlements
	lasts time.Duration // from one end to the next, lately

	limit    time.Duration // how long they may wait
	measured time.Time     // when that was judged
	counted  uint64        // published, then

	peaks  [2]uint64 // of unconfirmed publishes: since turned, and before
	turned time.Time
	wide   time.Time // when briskWindow were unconfirmed last
}

// waits says whether there are publishes that wait.
func (l *linger) waits() bool { return l.published > l.handed }

// over says, at the end of a read burst, whether the publishes that wait have to go on.
func (l *linger) over(now time.Time) bool {
	if took := now.Sub(l.measured); took >= lingerMeasure {
		l.limit = l.allowed(float64(l.published-l.counted)/took.Seconds(), now)
		l.measured, l.counted = now, l.published
	}
	if now.Sub(l.turned) >= lingerMemory {
		l.peaks, l.turned = [2]uint64{0, l.peaks[0]}, now
	}
	if l.since.IsZero() {
		l.since = now
	}
	open := l.published - min(l.answered.Load(), l.published)
	l.peaks[0] = max(l.peaks[0], open)
	peak := max(l.peaks[0], l.peaks[1])
	if open >= briskWindow {
		l.wide = now
	}
	return l.silent || open == peak || (l.published-l.handed)*lingerParts >= peak || now.Sub(l.since) >= l.limit
}

// allowed is how long publishes may wait, of which so many come in a second.
func (l *linger) allowed(rate float64, now time.Time) time.Duration {
	switch {
	case rate >= lingerRate:
		return lingerMax
	case rate >= briskRate && now.Sub(l.wide) < briskMemory:
		return briskMax
	}
	return 0
}

// end takes note that nothing waits any more; waited says that something had, since the last time.
func (l *linger) end(now time.Time, waited bool) {
	lasted := time.Duration(0)
	if waited {
		lasted = min(now.Sub(l.ended), 2*lingerMax)
	}
	l.lasts += (lasted - l.lasts) / 8
	l.handed, l.since, l.ended = l.published, time.Time{}, now
}
