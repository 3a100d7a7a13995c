package process

import (
	"runtime"
	"slices"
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

func TestAHeapOfPointersIsWalkedSeldom(t *testing.T) {
	if got := garbagePercent(1<<30, 1<<30); got != 50 {
		t.Errorf("%d %%, want 50", got)
	}
}

func TestEachCollectionIsNoticed(t *testing.T) {
	noticed := make(chan struct{}, 100)
	afterGC(func() { noticed <- struct{}{} })
	for range 3 {
		runtime.GC()
		select {
		case <-noticed:
		case <-time.After(time.Minute):
			t.Fatal("a collection was not noticed")
		}
	}
}

func TestMemoryIsReleasedOnceAfterWorkAndNeverDuringIt(t *testing.T) {
	var q quiet
	var at []uint64
	for _, allocated := range []uint64{100, 200, 202, 203, 203, 204, 210, 211, 213, 214} {
		if q.releases(allocated<<20, 100<<20) {
			at = append(at, allocated)
		}
	}
	if want := []uint64{203, 214}; !slices.Equal(at, want) {
		t.Errorf("released at %v MiB, want %v", at, want)
	}
}

func TestTheHeapIsSampledRarelyUnlessGODEBUGSaysHowOften(t *testing.T) {
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	for settings, want := range map[string]int{sysmonSetting: 4 << 20, sysmonSetting + ",memprofilerate=100000": 100000} {
		t.Setenv("GODEBUG", settings)
		runtime.MemProfileRate = 100000
		if SampleHeapRarely(); runtime.MemProfileRate != want {
			t.Errorf("with %s: every %d bytes", settings, runtime.MemProfileRate)
		}
	}
}
