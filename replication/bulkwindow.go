package replication

import (
	"math"
	"time"
)

const (
	// bulkSubmitBytes is the size from which a call of Submit is "bulk", and is throttled so that it
	// does not delay small ones.
	bulkSubmitBytes = 32 << 10
	// bulkFloorBytes is the lowest limit on the bytes of large submits that may wait to be applied.
	bulkFloorBytes = 1 << 20
	// smallFloorBytes is the same for the other submits, whose bytes are more commands and take longer to apply.
	smallFloorBytes = 256 << 10
	// bulkHorizon is about the longest time for which large submits delay the commands after them.
	bulkHorizon = 50 * time.Millisecond
)

// bulkWindow limits a node's unapplied large submits to the bytes that the group has recently
// applied in bulkHorizon. Commands are applied in order, so with a fixed limit one client's burst
// would delay all others by that limit divided by the disk's rate: half a second on a slow or
// shared disk. If the group keeps up, the limit rises within a few round trips.
type bulkWindow struct {
	unapplied int
	recent    float64   // applied bytes, decaying exponentially over bulkHorizon
	at        time.Time // when recent was last updated
}

// bulkOf returns a submit's size if it is large enough to be throttled, and otherwise 0.
func bulkOf(bytes int) int {
	if bytes < bulkSubmitBytes {
		return 0
	}
	return bytes
}

// isFilledBy reports whether so many unapplied bytes fill a window with that floor. Below it, the clock is not read.
func (w *bulkWindow) isFilledBy(bytes, floor int) bool {
	return bytes >= floor && bytes >= floor+int(w.recentAt(time.Now()))
}

// applied records an applied batch, and how many of its bytes came from large submits.
func (w *bulkWindow) applied(now time.Time, bytes, bulk int) {
	w.unapplied -= bulk
	w.recent = w.recentAt(now) + float64(bytes)
	w.at = now
}

func (w *bulkWindow) recentAt(now time.Time) float64 {
	return w.recent * math.Exp(-float64(now.Sub(w.at))/float64(bulkHorizon))
}
