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
	// garbageMax is how much garbage may gather before it is collected, in percent of what lives. That
	// trades memory for processor time: most of the heap of a small node is short-lived batches.
	garbageMax = 200
	// garbageBytes is how much may gather where a lot lives: long queues would otherwise take three
	// times the memory that they need.
	garbageBytes = 80 << 20
	// garbageMin bounds how often a very big heap is walked, in percent too.
	garbageMin = 5
	// releasePercent of the live heap must have been allocated before memory is released again.
	releasePercent = 10
	// A node is quiet if it allocates less than quietBytes in quietSpan. A shorter lull must not
	// count: the next burst would wait for its pages.
	quietBytes = 2 << 20
	quietSpan  = 20 * time.Second
)

// SampleHeapRarely has the heap's profile take a sample every 4 MiB, unless GODEBUG says how often.
// At the runtime's own 512 KiB, most entries of a busy node are sampled, which takes a fortieth of
// its time.
func SampleHeapRarely() {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate=") {
		runtime.MemProfileRate = 4 << 20
	}
}

// TuneGC sets how often garbage is collected, and does so anew after each collection.
func TuneGC() {
	now := garbageMax
	debug.SetGCPercent(now)
	go releaseWhenQuiet()
	afterGC(func() {
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(live)
		// To set it stops the program for a moment, so small differences are let be.
		if next := garbagePercent(live[0].Value.Uint64(), live[1].Value.Uint64()); next < now*9/10 || next > now*11/10 {
			now = next
			debug.SetGCPercent(now)
		}
	})
}

// garbagePercent is how much garbage may gather beside so many bytes that live, of which a
// collection has to walk some. Long queues have no pointers: where they are most of the heap, it is
// cheap to collect more often.
func garbagePercent(live, walked uint64) int {
	bytes := max(garbageBytes-min(live/5, garbageBytes), walked/2)
	return int(min(max(bytes*100/max(live, 1), garbageMin), garbageMax))
}

// releaseWhenQuiet gives the room for garbage back to the system while the node has little to do:
// the runtime would keep it, and thousands of idle connections would take half as much again as
// they need.
func releaseWhenQuiet() {
	var q quiet
	now := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	for range time.Tick(quietSpan) {
		if metrics.Read(now); q.releases(now[0].Value.Uint64(), now[1].Value.Uint64()) {
			runtime.GC() // what pools hold goes with the second collection
			debug.FreeOSMemory()
		}
	}
}

// quiet is how many bytes had been allocated a quietSpan ago, and at the last release.
type quiet struct{ before, released uint64 }

// releases says whether the node is quiet, and enough garbage may be there to be worth walking what
// lives.
func (q *quiet) releases(allocated, live uint64) bool {
	due := allocated-q.before < quietBytes && allocated-q.released > max(2*quietBytes, live*releasePercent/100)
	if q.before = allocated; due {
		q.released = allocated
	}
	return due
}

// afterGC calls f after each collection: nothing refers to the object that it makes, so each one
// finds that dead.
func afterGC(f func()) {
	runtime.AddCleanup(new(*byte), func(f func()) {
		f()
		afterGC(f)
	}, f)
}

// RaiseMemoryLimit lets the heap grow up to a memory alarm's new limit.
func RaiseMemoryLimit(bytes uint64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(int64(bytes), debug.SetMemoryLimit(-1)))
	}
}
