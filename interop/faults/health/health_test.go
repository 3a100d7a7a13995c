package health

import (
	"context"
	"flag"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

var (
	long    = flag.Bool("long", false, "run all states with Prometheus, and hold the surfaces to their 15 seconds")
	only    = flag.String("state", "", "run the states that match this regular expression")
	stretch = flag.Float64("stretch", 1, "with -long: multiply the 15 seconds, for a host that is busy")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// limit is the time within which the surfaces have to show a change.
func limit() time.Duration {
	if !*long { // other tests run at the same time
		return harness.Patience
	}
	return time.Duration(*stretch * float64(15*time.Second))
}

func selected(s state) bool {
	if *only != "" {
		return regexp.MustCompile(*only).MatchString(s.name)
	}
	return *long || s.quick
}

func TestEverySurfaceNamesEveryStateAndRecovers(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // the rigs wait most of the time, so -parallel does not limit them
	count := 0
	for _, g := range groups {
		states := slices.DeleteFunc(slices.Clone(g.states), func(s state) bool { return !selected(s) })
		if count += len(states); len(states) > 0 {
			all.Go(func() { t.Run(g.name, func(t *testing.T) { runStates(t, g.shape, states) }) })
		}
	}
	all.Wait()
	if count == 0 {
		t.Fatalf("no state matches %q", *only)
	}
}

func runStates(t *testing.T, s shape, states []state) {
	var r *rig
	for _, state := range states {
		passed := false
		if state.ownRig {
			passed = t.Run(state.name, func(t *testing.T) { healthyRig(t, s).pass(t, state) })
		} else {
			if r == nil {
				r = healthyRig(t, s)
			}
			passed = t.Run(state.name, func(t *testing.T) { r.pass(t, state) })
		}
		if !passed {
			t.Fatal("the remaining states of these clusters are not run")
		}
	}
}

func healthyRig(t *testing.T, s shape) *rig {
	r := startRig(t, s)
	if s.args == nil { // otherwise the state has to prepare it
		r.await(t, harness.Patience, green)
	}
	if *long {
		r.prometheus = startPrometheus(t, r)
	}
	return r
}

// pass takes the rig from health through a state and back.
func (r *rig) pass(t *testing.T, s state) {
	expect, repair := s.cause(t, r)
	t.Logf("%s: shown after %v", s.name, r.await(t, limit(), expect))
	if s.noSwitchover {
		for _, n := range live(r.standby) {
			if ok, why := planned(t, n); ok || why == "" {
				t.Errorf("link plan on node %d promises a switchover", n.ID)
			}
		}
	}
	if r.prometheus != nil {
		r.prometheus.awaitFiring(t, s.alerts)
		r.await(t, limit(), expect)
	}
	repair()
	t.Logf("%s: green after %v", s.name, r.await(t, limit(), green))
	if r.prometheus != nil {
		r.prometheus.awaitQuiet(t)
	}
}

// await waits until all surfaces show what is expected, and returns how long that took.
func (r *rig) await(t *testing.T, limit time.Duration, expect expectation) time.Duration {
	t.Helper()
	begun := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var last error
	for {
		err := r.check(ctx, t, expect)
		if err == nil {
			return time.Since(begun).Round(100 * time.Millisecond)
		}
		if ctx.Err() != nil {
			t.Fatalf("not within %v: %v\nin the end: %v", limit, last, err)
		}
		last = err
		select {
		case <-ctx.Done():
		case <-time.After(500 * time.Millisecond):
		}
	}
}
