package replication

import (
	"math"
	"time"
)

const (
	// bulkSubmitBytes is the size from which a submit counts as bulk.
	bulkSubmitBytes = 32 << 10
	// bulkFloorBytes is the minimum size of the window for unapplied bulk submits.
	bulkFloorBytes = 1 << 20
	// bulkHorizon is about the longest time for which bulk delays the commands behind it.
	bulkHorizon = 50 * time.Millisecond
)

// bulkWindow limits a node's unapplied bulk to the bytes that the group has recently applied in
// bulkHorizon. Commands are applied in order, so with a fixed window one client's burst would delay
// all others by the window divided by the disk's rate: half a second on a slow or shared disk. A
// group that keeps up opens the window within a few round trips.
type bulkWindow struct {
	unapplied int
	recent    float64   // applied bytes, decaying exponentially over bulkHorizon
	at        time.Time // when recent was last updated
}

// bulkOf returns the bulk in a submit of the given size: all of it, or none.
func bulkOf(bytes int) int {
	if bytes < bulkSubmitBytes {
		return 0
	}
	return bytes
}

// full reports whether more bulk must wait.
func (w *bulkWindow) full() bool { return w.unapplied >= bulkFloorBytes+int(w.recentAt(time.Now())) }

// applied records an applied batch and the bulk in it.
func (w *bulkWindow) applied(now time.Time, bytes, bulk int) {
	w.unapplied -= bulk
	w.recent = w.recentAt(now) + float64(bytes)
	w.at = now
}

func (w *bulkWindow) recentAt(now time.Time) float64 {
	return w.recent * math.Exp(-float64(now.Sub(w.at))/float64(bulkHorizon))
}
