//go:build interop

package cost

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

var beforeFlag = flag.String("before", "", "compare with this binary instead of the last release")

const (
	warmUpSteps = 20
	// The test fails if a cost, such as the number of system calls, exceeds the last release's by more
	// than its relative tolerance, and also by more than slackPerBatch per batch of messages.
	countTolerance       = 0.03
	instructionTolerance = 0.05
	slackPerBatch        = 0.5
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAMessageCostsNoMoreThanInTheLastRelease(t *testing.T) {
	baseline := *beforeFlag
	if baseline == "" {
		releases := upgrade.Releases(t)
		baseline = releases[len(releases)-1].Binary(t)
	}
	selected := false
	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) {
			selected = true
			before := counts{}
			now := counts{}
			for _, m := range l.meters {
				maps.Copy(before, measure(t, l, m, baseline))
				maps.Copy(now, measure(t, l, m, harness.Binary(t)))
			}
			compare(t, l, before, now)
		})
	}
	if !selected {
		t.Error("no load has that name")
	}
}

func compare(t *testing.T, l load, before, now counts) {
	fmt.Printf("%-16s %12s %12s\n", "per message", "before", "now")
	for _, name := range slices.Sorted(maps.Keys(before)) {
		growth := now[name] - before[name]
		batch := float64(l.batch)
		fmt.Printf("%-16s %12.3f %12.3f %+7.1f %%\n", name, before[name]/batch, now[name]/batch, 100*growth/before[name])
		tolerance := countTolerance
		if name == "instructions" {
			tolerance = instructionTolerance
		}
		switch {
		case before[name] <= 0 || now[name] <= 0:
			t.Errorf("%s: not measured", name)
		case growth > max(tolerance*before[name], slackPerBatch):
			t.Errorf("a message needs more %s", name)
		}
	}
	if _, ok := before["instructions"]; !ok {
		fmt.Println("instructions are not measured with this load")
	}
}

// measure returns a binary's costs, such as system calls, per batch of messages, summed over its
// nodes.
func measure(t *testing.T, l load, m meter, binary string) counts {
	cluster := harness.Start(t, harness.Options{
		Nodes: l.nodes, Binary: binary, Direct: true, Wrap: m.wrap, Args: []string{"--groups", "1"},
		// Without schedtrace a node of 0.7.0 executes itself again to set it, and so leaves valgrind.
		Env: []string{"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1,memprofilerate=0,schedtrace=2147483647"},
	})
	defer cluster.Stop()
	clients := l.start(t, cluster)
	var readers []func() counts
	for _, n := range cluster.Members() {
		readers = append(readers, m.open(t, n))
	}
	window := func(steps int) counts {
		for range steps {
			clients.step()
		}
		sum := counts{}
		for _, read := range readers {
			for name, count := range read() {
				sum[name] += count
			}
		}
		return sum
	}
	window(warmUpSteps)
	samples := map[string][]float64{}
	for range m.windows {
		for name, count := range window(m.steps) {
			samples[name] = append(samples[name], count/float64(m.steps))
		}
	}
	return lowerQuartiles(samples)
}

func lowerQuartiles(samples map[string][]float64) counts {
	quartiles := counts{}
	for name, values := range samples {
		slices.Sort(values)
		quartiles[name] = values[len(values)/4]
	}
	return quartiles
}
