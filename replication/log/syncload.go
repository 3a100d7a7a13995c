package log

import (
	"runtime"
	"time"
)

// A goroutine keeps its processor through a short system call. To hand it over wakes a thread, which pays only where others have work.
const (
	// busySyncBytes in one sync say that they have.
	busySyncBytes = 128 << 10
	// syncLoadParts: a process with one processor does not stand still in syncs for more than this part of its time.
	syncLoadParts = 3
	// syncLoadMemory is over how many syncs that is judged, about.
	syncLoadMemory = 8
)

func soleProcessor() bool { return runtime.GOMAXPROCS(0) == 1 }

// syncLoad is how much of its time the writer has lately spent in syncs.
type syncLoad struct {
	ended         time.Time     // the last sync
	syncing, idle time.Duration // means: of a sync, and of the time before it
}

func (d *syncLoad) synced(begun time.Time, took time.Duration) {
	d.syncing += (took - d.syncing) / syncLoadMemory
	d.idle += (min(begun.Sub(d.ended), syncLoadMemory*took) - d.idle) / syncLoadMemory // a long pause says no more than a short one
	d.ended = begun.Add(took)
}

// handsOver says whether a sync of so many bytes is to leave its processor to other goroutines; sole, that they have no other.
func (d *syncLoad) handsOver(bytes int64, sole bool) bool {
	return bytes >= busySyncBytes || sole && syncLoadParts*d.syncing > d.syncing+d.idle
}
