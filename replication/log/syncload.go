package log

import (
	"runtime"
	"time"
)

// A goroutine keeps its processor during a short system call. Releasing it wakes a thread, which
// pays only if other goroutines have work.
const (
	// A sync of at least busySyncBytes indicates that other goroutines have work.
	busySyncBytes = 128 << 10
	// Compared with a sync that takes slowSync or longer, waking a thread costs little.
	slowSync = time.Millisecond
	// A process with one processor spends at most 1/syncLoadParts of its time blocked in syncs.
	syncLoadParts = 3
	// syncLoadMemory is about the number of syncs that the averages cover.
	syncLoadMemory = 8
)

func soleProcessor() bool { return runtime.GOMAXPROCS(0) == 1 }

// syncLoad measures the share of its time that the writer has recently spent in syncs.
type syncLoad struct {
	ended         time.Time     // when the last sync ended
	syncing, idle time.Duration // moving averages of a sync's duration and of the pause before it
}

func (d *syncLoad) synced(begun time.Time, took time.Duration) {
	d.syncing += (took - d.syncing) / syncLoadMemory
	d.idle += (min(begun.Sub(d.ended), syncLoadMemory*took) - d.idle) / syncLoadMemory // one long pause must not dominate
	d.ended = begun.Add(took)
}

// handsOver reports whether the goroutine should release its Go scheduler processor during a sync
// of this size. sole is true if the process has only one.
func (d *syncLoad) handsOver(bytes int64, sole bool) bool {
	return bytes >= busySyncBytes || d.syncing >= slowSync || (sole && syncLoadParts*d.syncing > d.syncing+d.idle)
}
