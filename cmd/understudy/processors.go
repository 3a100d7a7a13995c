package main

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"
)

// A message passes from goroutine to goroutine half a dozen times in a node. While a processor is
// idle, the runtime wakes a thread at each of these steps, which finds nothing to do and goes back
// to sleep. So a node that half a core carries runs on one processor.
const (
	loadEvery = 100 * time.Millisecond
	// lightLoad, in cores, for lightLooks in a row leaves a node one processor.
	lightLoad  = 0.5
	lightLooks = 5
	// heavyLoad gives it all of them back at once. It has to be less than two thirds: the log's syncs
	// may keep the one processor from working for a third of the time.
	heavyLoad = 0.6
	// On one processor every client waits for each disk read, listing and garbage collection. So a
	// node keeps all processors for pauseLooks after it has read from disk, and while a collection
	// has more than smallHeapBytes to scan: thousands of clients or queues.
	pauseLooks     = 100
	smallHeapBytes = 16 << 20
	// metadataBlocks of 512 bytes may be read in one look just because a file is written.
	metadataBlocks = 32
)

// fitProcessors has the process run on one processor while its load is light and no long pauses
// are expected, until ctx ends.
func fitProcessors(ctx context.Context, pausesExpected func() bool) {
	defer runtime.SetDefaultGOMAXPROCS()
	tick := time.NewTicker(loadEvery)
	defer tick.Stop()
	var l lightness
	for at, used := time.Now(), processorTime(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		total := processorTime()
		was := l.light()
		l.look(float64(total-used) / float64(now.Sub(at)))
		if pausesExpected() {
			l = lightLooks - pauseLooks
		}
		at, used = now, total
		switch {
		case l.light() && !was:
			runtime.GOMAXPROCS(1)
		case was && !l.light():
			runtime.SetDefaultGOMAXPROCS() // with which the runtime follows the cgroup's limit again
		}
	}
}

// lightness counts the looks in a row that found a light load, up to lightLooks.
type lightness int

func (l lightness) light() bool { return l == lightLooks }

// look takes note of how many cores the process has kept busy since the last one.
func (l *lightness) look(load float64) {
	switch {
	case load < lightLoad:
		*l = min(*l+1, lightLooks)
	case load > heavyLoad || !l.light():
		*l = min(*l, 0)
	}
}

// watchPauses returns a function that reports whether the heap is large, or whether the log or any
// device has been read since its last call.
func watchPauses(logReads func() uint64) func() bool {
	reads := logReads()
	blocks := usage().Inblock
	heap := []metrics.Sample{{Name: "/gc/scan/total:bytes"}}
	return func() bool {
		readsBefore, blocksBefore := reads, blocks
		reads, blocks = logReads(), usage().Inblock
		metrics.Read(heap)
		return reads != readsBefore || blocks-blocksBefore > metadataBlocks || heap[0].Value.Uint64() > smallHeapBytes
	}
}

func usage() (used unix.Rusage) {
	_ = unix.Getrusage(unix.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return used
}

func processorTime() time.Duration {
	used := usage()
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
