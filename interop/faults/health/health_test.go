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

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	long = flag.Bool("long", false, "run all states with Prometheus")
	only = flag.String("state", "", "run the states that match this regular expression")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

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
		count += len(states)
		if len(states) > 0 {
			all.Go(func() { t.Run(g.name, func(t *testing.T) { runStates(t, g.shape, states) }) })
		}
	}
	all.Wait()
	if count == 0 {
		t.Fatalf("no state matches %q", *only)
	}
}

func runStates(t *testing.T, s shape, states []state) {
	r := startRig(t, s)
	r.await(t, green)
	if *long {
		r.prometheus = startPrometheus(t, r)
	}
	for _, state := range states {
		if !t.Run(state.name, func(t *testing.T) { r.pass(t, state) }) {
			t.Fatal("the remaining states of these clusters are not run")
		}
	}
}

// pass causes one problem in healthy clusters, checks that it is reported, and repairs it.
func (r *rig) pass(t *testing.T, s state) {
	expect, repair := s.cause(t, r)
	t.Logf("%s: shown after %v", s.name, r.await(t, expect))
	if s.noSwitchover {
		for _, n := range live(r.standby) {
			if ok, why := planned(t, n); ok || why == "" {
				t.Errorf("standby plan on node %d promises a switchover", n.ID)
			}
		}
	}
	if r.prometheus != nil {
		r.prometheus.awaitFiring(t, s.alerts)
		r.await(t, expect)
	}
	repair()
	t.Logf("%s: green after %v", s.name, r.await(t, green))
	if r.prometheus != nil {
		r.prometheus.awaitQuiet(t)
	}
}

// await waits until the HTTP API, the metrics and the command line show the expected health, and
// returns how long that took.
func (r *rig) await(t *testing.T, expect expectation) time.Duration {
	t.Helper()
	begun := time.Now()
	harness.Eventually(t, func(ctx context.Context) error {
		time.Sleep(500 * time.Millisecond) // each check goes to all nodes
		return r.check(ctx, t, expect)
	})
	return time.Since(begun).Round(100 * time.Millisecond)
}
