package log

import (
	"runtime"
	"time"
)

// A goroutine keeps its processor through a short system call. To hand it over wakes a thread, which pays only where others have work.
const (
	// busySyncBytes in one sync say that they have.
	busySyncBytes = 128 << 10
	// dutyParts: a process with one processor does not stand still in syncs for more than this part of its time.
	dutyParts = 3
	// dutyMemory is over how many syncs that is judged, about.
	dutyMemory = 8
)

func soleProcessor() bool { return runtime.GOMAXPROCS(0) == 1 }

// duty is how much of its time the writer has lately spent in syncs.
type duty struct {
	ended         time.Time     // the last sync
	syncing, idle time.Duration // means: of a sync, and of the time before it
}

func (d *duty) synced(begun time.Time, took time.Duration) {
	d.syncing += (took - d.syncing) / dutyMemory
	d.idle += (min(begun.Sub(d.ended), dutyMemory*took) - d.idle) / dutyMemory // a long pause says no more than a short one
	d.ended = begun.Add(took)
}

// handsOver says whether a sync of so many bytes is to leave its processor to other goroutines; sole, that they have no other.
func (d *duty) handsOver(bytes int64, sole bool) bool {
	return bytes >= busySyncBytes || sole && dutyParts*d.syncing > d.syncing+d.idle
}
