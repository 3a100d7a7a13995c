//go:build interop

package compatibility

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

var only = flag.String("only", "", "run only these programs, such as mqtt,http; obsolete lines are then not reported")

// programs run in this order.
var programs = []struct {
	name string
	run  func(*run)
}{
	{"again", redeclare},
	{"metrics", readMetrics},
	{"http", callRoutes},
	{"cli", runCommands},
	{"amqp", runScenarios},
	{"reports", readReports},
	{"arguments", tryArguments},
	{"amqp10", attachLinks},
	{"mqtt", speakMQTT},
	{"stomp", speakSTOMP},
	{"groups", useGroups},
	{"sidecar", runBehindSidecar},
}

// run is one execution of the programs.
type run struct {
	*testing.T
	node     *harness.Node
	released string // the previous release's binary
	binary   string // the node's binary
	sidecar  string // the address for AMQP 0-9-1 clients, if they use a sidecar
	program  string
	seen     results
}

// see records an observation of the current program.
func (r *run) see(name string, result any) {
	r.seen[r.program+" "+name] = strings.ReplaceAll(fmt.Sprint(result), "\n", `\n`)
}

func (r *run) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func selected(program string) bool {
	return *only == "" || slices.Contains(strings.Split(*only, ","), program)
}

// previous returns the release with which this version is compared.
func previous(t *testing.T) upgrade.Release {
	releases := upgrade.Releases(t)
	return releases[len(releases)-1]
}

// start starts a new node with a binary.
func start(t *testing.T, binary string) *run {
	o := harness.Options{Binary: binary, FrontEnds: true, Args: []string{"--log-exchange"}}
	r := &run{T: t, node: harness.Start(t, o).Node(1), released: previous(t).Binary(t), binary: binary, seen: results{}}
	r.awaitLevel(r.level().Reads)
	return r
}

// level is the cluster's feature level, the highest that the node supports, and the highest that all
// members have reported.
type level struct{ Now, Reads, Members int }

func (r *run) level() level {
	var link struct{ Level level }
	harness.Eventually(r, func(ctx context.Context) error { return r.node.Get(ctx, "/api/link", &link) })
	return link.Level
}

// awaitLevel waits until the cluster has a feature level.
func (r *run) awaitLevel(want int) {
	harness.Eventually(r, func(context.Context) error {
		if now := r.level().Now; now != want {
			return fmt.Errorf("the feature level is %d, want %d", now, want)
		}
		return nil
	})
}

// finalize finalizes an upgrade. A node can be ready before it has reported its feature level.
func (r *run) finalize() {
	harness.Eventually(r, func(context.Context) error {
		if l := r.level(); l.Members != l.Reads {
			return fmt.Errorf("the node has reported feature level %d, want %d", l.Members, l.Reads)
		}
		return nil
	})
	r.call("POST", "upgrade/finish", "")
}

// awaitHistory waits for the figures of the message history. A node has none in its first second.
func (r *run) awaitHistory() {
	harness.Eventually(r, func(context.Context) error {
		if _, status := r.request("guest", "GET", "/api/status", ""); !strings.Contains(status, `"window_seconds"`) {
			return fmt.Errorf("the status has no history: %s", status)
		}
		return nil
	})
}

// observe has one binary create a cluster with users and queues, and restarts it with another. It
// then runs the programs.
func observe(t *testing.T, creator, successor string, finalize bool) results {
	r := start(t, creator)
	defer r.node.Kill9()
	r.furnish()
	created := r.level().Reads
	r.must(r.node.Replace(t.Context(), successor))
	r.binary = successor
	if finalize {
		r.finalize()
		created = r.level().Reads
	}
	r.awaitLevel(created)
	r.awaitHistory()
	for _, p := range programs {
		if selected(p.name) {
			r.program = p.name
			p.run(r)
		}
	}
	return r.seen
}

func TestThisVersionBehavesLikeThePreviousRelease(t *testing.T) {
	listed, old, now := allowances(t), previous(t).Binary(t), harness.Binary(t)
	want := observe(t, old, old, false)
	t.Logf("%d observations", len(want))
	for _, stage := range stages {
		t.Run(stage, func(t *testing.T) {
			t.Parallel()
			creator := old
			if stage == stageNew {
				creator = now
			}
			got := observe(t, creator, now, stage == stageFinalized)
			report(t, listed, stage, differences(want, got))
		})
	}
}

func report(t *testing.T, listed []allowance, stage string, found []string) {
	unlisted, obsolete := reconcile(listed, stage, found)
	if len(unlisted) > 0 {
		prefix := fmt.Sprintf("\n%s | ", stage)
		t.Errorf("restore the release's behaviour, or list these in %s:%s%s", differencesFile, prefix, strings.Join(unlisted, prefix))
	}
	if len(obsolete) > 0 && *only == "" {
		t.Errorf("%s: the differences of the lines %d no longer occur", differencesFile, obsolete)
	}
}
