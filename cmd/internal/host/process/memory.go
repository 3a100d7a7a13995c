package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"
)

const (
	// garbageMax is the highest GC percentage (GOGC): the garbage allowed between collections, in
	// percent of the live heap. It trades memory for CPU time, because most of a small node's heap is
	// short-lived batches.
	garbageMax = 200
	// garbageBytes is the base allowance of garbage for a large live heap. At garbageMax, long queues
	// would take three times the memory that they need.
	garbageBytes = 80 << 20
	// garbageMin is the lowest GC percentage. It limits how often a very large heap is scanned.
	garbageMin = 5
	// releasePercent is how much must be allocated, in percent of the live heap, before free memory is
	// returned to the operating system again.
	releasePercent = 10
	// A node is quiet if it allocates less than quietBytes in quietSpan, plus quietPercent of its live
	// heap for the upkeep of idle clients. A shorter lull must not count: the next burst would wait for
	// its pages.
	quietBytes   = 3 << 20
	quietPercent = 3
	quietSpan    = 20 * time.Second
)

// SampleHeapRarely sets the heap profiler to one sample every 4 MiB, unless GODEBUG sets a rate. At
// the default of 512 KiB, most log entries of a busy node are sampled, which takes 2.5 % of its CPU
// time.
func SampleHeapRarely() {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate=") {
		runtime.MemProfileRate = 4 << 20
	}
}

// TuneGC adapts the GC percentage to the live heap after each collection, and returns free memory
// to the operating system while the node is idle.
func TuneGC() { tuneGC(garbagePercent) }

// TuneSmallGC is TuneGC for a process that allocates quickly, but must stay small.
func TuneSmallGC() { tuneGC(smallGarbagePercent) }

// smallGarbagePercent allows 8 MiB of garbage, or a third of a larger heap.
func smallGarbagePercent(live, _ uint64) int {
	const bytes = 8 << 20
	return int(min(max(bytes*100/max(live, 1), 33), 300)) // the runtime's smallest heap is this percentage of 4 MiB
}

func tuneGC(percent func(live, walked uint64) int) {
	now := percent(0, 0)
	debug.SetGCPercent(now)
	go releaseWhenQuiet()
	afterGC(func() {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(live)
		// SetGCPercent stops the world, so changes of up to a tenth are skipped.
		if next := percent(live[0].Value.Uint64(), live[1].Value.Uint64()); next < now*9/10 || next > now*11/10 {
			now = next
			debug.SetGCPercent(now)
		}
	})
}

// garbagePercent returns the GC percentage for a heap with live bytes, of which a collection must
// scan walked bytes. Long queues contain no pointers, so frequent collections are cheap when they
// are most of the heap.
func garbagePercent(live, walked uint64) int {
	bytes := max(garbageBytes-min(live/5, garbageBytes), walked)
	return int(min(max(bytes*100/max(live, 1), garbageMin), garbageMax))
}

// releaseWhenQuiet returns free heap memory to the operating system while the node allocates
// little. The runtime would keep it, and thousands of idle connections would take 50 % more memory
// than they need.
func releaseWhenQuiet() {
	var q quiet
	now := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	for range time.Tick(quietSpan) {
		metrics.Read(now)
		if q.releases(now[0].Value.Uint64(), now[1].Value.Uint64()) {
			runtime.GC() // emptying a sync.Pool takes two collections
			debug.FreeOSMemory()
		}
	}
}

// quiet holds the total of allocated bytes as it was one quietSpan ago, and at the last release of
// memory.
type quiet struct{ before, released uint64 }

// releases reports whether to release memory now: the node allocates little, and has allocated
// enough since the last release to justify a collection.
func (q *quiet) releases(allocated, live uint64) bool {
	isQuiet := allocated-q.before < quietBytes+live*quietPercent/100
	due := isQuiet && allocated-q.released > max(2*quietBytes, live*releasePercent/100)
	if q.before = allocated; due {
		q.released = allocated
	}
	return due
}

// afterGC calls f after each garbage collection. It attaches a cleanup to an unreachable object,
// which the next collection frees, and then repeats that.
func afterGC(f func()) {
	runtime.AddCleanup(new(*byte), func(f func()) {
		f()
		afterGC(f)
	}, f)
}
