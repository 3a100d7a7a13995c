package process

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestALoadIsLightAfterAWhileAndHeavyAtOnce(t *testing.T) {
	var l lightness
	for i, c := range []struct {
		load    float64
		samples int
		light   bool
	}{
		{0.1, lightSamples - 1, false},
		{0.55, 1, false}, // the count of light samples restarts
		{0.1, lightSamples - 1, false},
		{0.49, 1, true},
		{0.55, 100, true}, // a load between the two thresholds keeps the current state
		{0.1, 100, true},
		{0.61, 1, false},
		{0.55, 100, false},
		{0, lightSamples, true},
	} {
		for range c.samples {
			l.observe(c.load)
		}
		if l.light() != c.light {
			t.Fatalf("step %d, %d looks at %.2f cores: light is %v", i, c.samples, c.load, l.light())
		}
	}
}

func TestPausesAreExpectedAfterAReadOfTheLogAndWithALargeHeap(t *testing.T) {
	var reads uint64
	expected := WatchPauses(func() uint64 { return reads })
	reads++
	if !expected() {
		t.Error("a read went unnoticed")
	}
	large := make([]*int, smallHeapBytes/4)
	runtime.GC()
	if !expected() {
		t.Error("a large heap went unnoticed")
	}
	runtime.KeepAlive(large)
}

func TestANodeHasOneProcessorWhileIdleAndAllUnderLoadAndAsItStops(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	replay.Test(t, func(t *testing.T) { // simulated time stands still while the process uses CPU
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		expect := func(when string, after time.Duration, want int) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			if runtime.GOMAXPROCS(0) != want {
				t.Fatalf("%s: %d processors, want %d", when, runtime.GOMAXPROCS(0), want)
			}
		}
		var pauses atomic.Bool
		go FitProcessors(ctx, pauses.Load)
		expect("at first", sampleInterval, all)
		expect("idle", 10*lightSamples*sampleInterval, 1)
		for end := ProcessorTime() + sampleInterval; ProcessorTime() < end; {
		}
		expect("under load", sampleInterval, all)
		expect("idle again", 10*lightSamples*sampleInterval, 1)
		pauses.Store(true)
		expect("reading from disk", sampleInterval, all)
		pauses.Store(false)
		expect("soon afterwards", pauseSamples/2*sampleInterval, all)
		expect("long afterwards", 2*pauseSamples*sampleInterval, 1)
		stop()
		expect("stopped", 0, all)
	})
}

func TestTheSysmonSettingKeepsOtherGODEBUGSettings(t *testing.T) {
	for _, c := range []struct {
		given, want []string
		changed     bool
	}{
		{[]string{"A=1"}, []string{"A=1", "GODEBUG=" + sysmonSetting}, true},
		{[]string{"GODEBUG=", "A=1"}, []string{"A=1", "GODEBUG=" + sysmonSetting}, true},
		{[]string{"GODEBUG=gctrace=1", "A=1"}, []string{"A=1", "GODEBUG=" + sysmonSetting + ",gctrace=1"}, true},
		{[]string{"GODEBUG=gctrace=1,schedtrace=500"}, []string{"GODEBUG=gctrace=1,schedtrace=500"}, false},
		{[]string{"GODEBUG=schedtrace=0"}, []string{"GODEBUG=schedtrace=0"}, false},
		{[]string{"GODEBUG=" + sysmonSetting}, []string{"GODEBUG=" + sysmonSetting}, false},
	} {
		if got, changed := sysmonEnvironment(c.given); !slices.Equal(got, c.want) || changed != c.changed {
			t.Errorf("%q: %q %v, want %q %v", c.given, got, changed, c.want, c.changed)
		}
	}
}
