package main

import (
	"context"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A message passes from goroutine to goroutine half a dozen times in a node. While a processor is idle, the runtime wakes a thread at
// each of these steps, which finds nothing to do and goes back to sleep. So a node that half a core carries runs on one processor.
const (
	loadEvery = 100 * time.Millisecond
	// lightLoad, in cores, for lightLooks in a row leaves a node one processor.
	lightLoad  = 0.5
	lightLooks = 5
	// heavyLoad gives it all of them back at once. It has to be less than two thirds: the log's syncs may keep the one processor from working
	// for a third of the time.
	heavyLoad = 0.6
)

// fitProcessors has the process run on one processor while its load is light, until ctx ends.
func fitProcessors(ctx context.Context) {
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
		now, total, was := time.Now(), processorTime(), l.light()
		l.look(float64(total-used) / float64(now.Sub(at)))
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
		*l = 0
	}
}

func processorTime() time.Duration {
	var used unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
