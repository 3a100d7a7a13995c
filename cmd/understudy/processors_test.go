package main

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestALoadIsLightAfterAWhileAndHeavyAtOnce(t *testing.T) {
	var l lightness
	for i, c := range []struct {
		load  float64
		looks int
		light bool
	}{
		{0.1, lightLooks - 1, false},
		{0.55, 1, false}, // the count begins anew
		{0.1, lightLooks - 1, false},
		{0.49, 1, true},
		{0.55, 100, true}, // between the two bounds it stays as it is
		{0.1, 100, true},
		{0.61, 1, false},
		{0.55, 100, false},
		{0, lightLooks, true},
	} {
		for range c.looks {
			l.look(c.load)
		}
		if l.light() != c.light {
			t.Fatalf("step %d, %d looks at %.2f cores: light is %v", i, c.looks, c.load, l.light())
		}
	}
}

func TestPausesAreExpectedAfterAReadOfTheLogAndWithALargeHeap(t *testing.T) {
	var reads uint64
	expected := watchPauses(func() uint64 { return reads })
	if reads++; !expected() {
		t.Error("a read went unnoticed")
	}
	large := make([]*int, smallHeapBytes/4)
	if runtime.GC(); !expected() {
		t.Error("a large heap went unnoticed")
	}
	runtime.KeepAlive(large)
}

func TestANodeHasOneProcessorWhileIdleAndAllUnderLoadAndAsItStops(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	synctest.Test(t, func(t *testing.T) { // its clock stands still while the process works
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		expect := func(when string, after time.Duration, want int) {
			t.Helper()
			<-time.After(after)
			if synctest.Wait(); runtime.GOMAXPROCS(0) != want {
				t.Fatalf("%s: %d processors, want %d", when, runtime.GOMAXPROCS(0), want)
			}
		}
		var pauses atomic.Bool
		go fitProcessors(ctx, pauses.Load)
		expect("at first", loadEvery, all)
		expect("idle", 10*lightLooks*loadEvery, 1)
		for end := processorTime() + loadEvery; processorTime() < end; {
		}
		expect("under load", loadEvery, all)
		expect("idle again", 10*lightLooks*loadEvery, 1)
		pauses.Store(true)
		expect("reading from disk", loadEvery, all)
		pauses.Store(false)
		expect("soon afterwards", pauseLooks/2*loadEvery, all)
		expect("long afterwards", 2*pauseLooks*loadEvery, 1)
		stop()
		expect("stopped", 0, all)
	})
}
