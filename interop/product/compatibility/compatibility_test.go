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

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

var only = flag.String("only", "", "run only these programs, such as mqtt,http; obsolete lines are then not reported")

// programs run in this order. since is the position of the first release that can run one.
var programs = []struct {
	name  string
	since int
	run   func(*run)
}{
	{"again", 0, redeclare},
	{"metrics", 0, readMetrics},
	{"http", 0, callRoutes},
	{"cli", 0, runCommands},
	{"amqp", 0, runScenarios},
	{"reports", 0, readReports},
	{"arguments", 0, tryArguments},
	{"amqp10", 1, attachLinks},
	{"mqtt", withFrontEnds, speakMQTT},
	{"stomp", withFrontEnds, speakSTOMP},
	{"groups", withGroups, useGroups},
	{"sidecar", withSidecar, runBehindSidecar},
}

// The positions of the first releases with the log exchange, with MQTT and STOMP, with message
// groups, and with the sidecar.
const (
	withLogExchange = 2
	withFrontEnds   = 3
	withGroups      = 4
	withSidecar     = 5
)

// run is one execution of the programs.
type run struct {
	*testing.T
	node     *harness.Node
	position int    // of the release that is compared, oldest first
	released string // that release's binary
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

// startRelease starts a node with the settings that a release knows.
func startRelease(t *testing.T, position int, binary string) *run {
	o := harness.Options{Binary: binary, FrontEnds: position >= withFrontEnds}
	if position >= withLogExchange {
		o.Args = []string{"--log-exchange"}
	}
	r := &run{T: t, node: harness.Start(t, o).Node(1), position: position, binary: binary, seen: results{}}
	r.released = upgrade.Releases(t)[position].Binary(t)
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

// awaitHistory waits for the figures of the message history. As in 0.5.0, a node has none in its first second.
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
func observe(t *testing.T, position int, creator, successor string, finalize bool) results {
	r := startRelease(t, position, creator)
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
	if successor == harness.Binary(t) {
		r.awaitHistory()
	}
	for _, p := range programs {
		if position >= p.since && selected(p.name) {
			r.program = p.name
			p.run(r)
		}
	}
	return r.seen
}

func TestThisVersionBehavesLikeEachRelease(t *testing.T) {
	listed, now := allowances(t), harness.Binary(t)
	for position, release := range upgrade.Releases(t) {
		t.Run(release.Version, func(t *testing.T) {
			t.Parallel()
			old := release.Binary(t)
			want := observe(t, position, old, old, false)
			t.Logf("%d observations", len(want))
			for _, stage := range stages {
				t.Run(stage, func(t *testing.T) {
					t.Parallel()
					creator := old
					if stage == stageNew {
						creator = now
					}
					got := observe(t, position, creator, now, stage == stageFinalized)
					report(t, listed, release.Version, stage, differences(want, got))
				})
			}
		})
	}
}

func report(t *testing.T, listed []allowance, release, stage string, found []string) {
	unlisted, obsolete := reconcile(listed, release, stage, found)
	if len(unlisted) > 0 {
		prefix := fmt.Sprintf("\n%s | %s | ", release, stage)
		t.Errorf("restore the release's behaviour, or list these in %s:%s%s", differencesFile, prefix, strings.Join(unlisted, prefix))
	}
	if len(obsolete) > 0 && *only == "" {
		t.Errorf("%s: the differences of the lines %d no longer occur", differencesFile, obsolete)
	}
}
