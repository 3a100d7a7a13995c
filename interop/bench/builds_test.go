package bench

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/pprof/profile"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	before = flag.String("before", "", "the binary that this version is compared with")
	guide  = flag.String("guide", "", "the file that the profile for the compiler is written to")
)

// go test ./interop/bench -run Change -count=1 -timeout 40m -v -args -measure -before=BINARY
// -only=NAME,... [-rounds=10]
//
// TestTheCostOfAChange loads this version and another binary alternately, in turns short enough to
// reveal a difference of a few percent. Without -measure it is a smoke test.
//
// One binary against itself differs by up to 6 % between starts of the clusters. To see less,
// average ten runs.
func TestTheCostOfAChange(t *testing.T) {
	chosen := []load{named("raw")}
	times := 1
	warmup := spell
	lasts := spell
	if *measuring && *before != "" {
		chosen, times, warmup, lasts = loads, *rounds, 3*time.Second, time.Second
	}
	for _, l := range chosen {
		if !wanted(l.name) {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			all := sides{
				{name: "before", load: l, broker: nodes{harness.Start(t, harness.Options{Nodes: l.nodes, Direct: true, Binary: *before})}},
				{name: "after", load: l, broker: ours(t, l.nodes), against: "before"},
			}
			must(t, all.take(times, warmup, lasts))
			t.Logf("%s, %d rounds:%v", l.name, times, all)
		})
	}
}

// guideLoads are the loads that are profiled for profile-guided optimisation.
var guideLoads = []string{"lib", "lib-4096", "lib3-500", "raw", "raw10", "raw3-4", "raw10-3", "fan-out"}

// TestAProfileGuidesTheCompiler profiles nodes under load and merges the profiles, for `make
// profile`. Without -guide it is a smoke test.
func TestAProfileGuidesTheCompiler(t *testing.T) {
	names := guideLoads
	warmup := 2 * time.Second
	seconds := "5"
	file := *guide
	if file == "" {
		names, warmup, seconds, file = []string{"raw"}, 0, "1", filepath.Join(t.TempDir(), "default.pgo")
	}
	var all []*profile.Profile
	for _, name := range names {
		t.Run(name, func(t *testing.T) { all = append(all, profiles(t, named(name), warmup, seconds)...) })
	}
	if t.Failed() {
		return
	}
	merged, err := profile.Merge(all)
	must(t, err)
	// The compiler needs only function names and the lines of calls. Drop the paths, which are
	// specific to this host.
	must(t, merged.Aggregate(true, true, false, true, false, false))
	merged.Mapping = nil
	for _, l := range merged.Location {
		l.Mapping = nil
	}
	for _, f := range merged.Function {
		if f.Filename != "" {
			t.Fatalf("the profile names %s", f.Filename)
		}
	}
	const hot = "github.com/understudy-mq/understudy/core.(*Machine).applyPublish" // a short profile on a busy host may miss this function
	if *guide != "" && !slices.ContainsFunc(merged.Function, func(f *profile.Function) bool { return f.Name == hot && f.StartLine > 0 }) {
		t.Fatalf("the profile does not have %s", hot)
	}
	out, err := os.Create(file)
	must(t, err)
	must(t, merged.Compact().Write(out))
	must(t, out.Close())
}

// profiles puts a load on a cluster and returns a CPU profile of each node.
func profiles(t *testing.T, l load, warmup time.Duration, seconds string) []*profile.Profile {
	c, m := ours(t, l.nodes), newMeter()
	defer drive(t, func(ctx context.Context) {
		var clients sync.WaitGroup
		defer clients.Wait()
		if err := l.start(ctx, c.URLs(), m, &clients); err != nil {
			m.Fail(err)
		}
	})()
	must(t, m.until(func() bool { return m.Consumed.Load() > 0 }))
	must(t, m.hold(warmup))
	all, errs := make([]*profile.Profile, l.nodes), make([]error, l.nodes)
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() {
			var data []byte
			if data, errs[i] = c.Node(i+1).Do(t.Context(), http.MethodGet, "/debug/pprof/profile?seconds="+seconds, nil); errs[i] == nil {
				all[i], errs[i] = profile.ParseData(data)
			}
		})
	}
	wg.Wait()
	must(t, errors.Join(errs...))
	return all
}
