package process

import (
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func TestLongQueuesDoNotTakeThreeTimesTheirMemory(t *testing.T) {
	for live, want := range map[uint64]int{0: 200, 20 << 20: 200, 80 << 20: 80, 240 << 20: 13, 4 << 30: 5} {
		if got := garbagePercent(live, 0); got != want {
			t.Errorf("%d MiB live: %d %%, want %d", live>>20, got, want)
		}
	}
}

func TestAHeapOfPointersIsScannedRarely(t *testing.T) {
	if got := garbagePercent(1<<30, 1<<30); got != 100 {
		t.Errorf("%d %%, want 100", got)
	}
}

// A collection that starts while the callback runs is not reported, so the test keeps collecting.
func TestCollectionsAreNoticedRepeatedly(t *testing.T) {
	var noticed atomic.Int64
	afterGC(func() { noticed.Add(1) })
	deadline := time.Now().Add(time.Minute)
	for noticed.Load() < 3 {
		if time.Now().After(deadline) {
			t.Fatalf("only %d collections were noticed", noticed.Load())
		}
		runtime.GC()
	}
}

func TestMemoryIsReleasedOnceAfterWorkAndNeverDuringIt(t *testing.T) {
	var q quiet
	var at []uint64
	for _, allocated := range []uint64{100, 200, 207, 212, 213, 214, 222, 223, 230, 231} {
		if q.releases(allocated<<20, 100<<20) {
			at = append(at, allocated)
		}
	}
	if want := []uint64{212, 223}; !slices.Equal(at, want) {
		t.Errorf("released at %v MiB, want %v", at, want)
	}
}

func TestTheHeapIsSampledRarelyUnlessGODEBUGSaysHowOften(t *testing.T) {
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	for settings, want := range map[string]int{"schedtrace=1": 4 << 20, "schedtrace=1,memprofilerate=100000": 100000} {
		t.Setenv("GODEBUG", settings)
		runtime.MemProfileRate = 100000
		SampleHeapRarely()
		if runtime.MemProfileRate != want {
			t.Errorf("with %s: every %d bytes", settings, runtime.MemProfileRate)
		}
	}
}
