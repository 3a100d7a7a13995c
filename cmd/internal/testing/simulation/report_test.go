package simulation

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// plantedVariable is the environment variable that names a deliberately failing scenario for the
// test binary to run.
const plantedVariable = "SIMULATION_PLANTED"

// planted are scenarios that must fail, with a text that their report must have.
var planted = map[string]struct {
	scenario func(*World)
	want     string
}{
	"lost messages": {func(w *World) {
		Cluster(1)(w)
		n := w.Nodes()[0]
		traffic := StartTraffic(w, QueueOptions())
		stale := n.disk.Restart()
		traffic.AwaitProgress()
		n.Kill()
		n.disk = stale
		n.Start()
		traffic.Finish()
	}, " lost: "},
	"leaked goroutine": {func(w *World) {
		Cluster(1)(w)
		go waitForever()
	}, "simulation.waitForever"},
	"mutex held across a timer": {func(w *World) {
		Cluster(1)(w)
		var mu sync.Mutex
		mu.Lock()
		time.AfterFunc(time.Second, mu.Unlock)
		mu.Lock()
	}, "a goroutine waits for a mutex"},
	"open socket": {func(w *World) {
		Cluster(1)(w)
		_, err := w.Network.Host("a1").Listen("tcp", ":1")
		w.Must("listen", err)
	}, "a1 has stopped, and has left open: listener on 0.0.0.0:1"},
}

func waitForever() { <-make(chan struct{}) }

func TestAFailureIsReportedWithItsSeedScheduleAndLogs(t *testing.T) {
	if name := os.Getenv(plantedVariable); name != "" {
		Run(t, 1, planted[name].scenario)
		return
	}
	advice := "make simulate PACKAGE=./cmd/internal/testing/simulation TEST='" + t.Name()
	if replay.Exact() {
		advice = "FLAGS='-seed=7 -seeds=1 -fingerprint="
		delete(planted, "mutex held across a timer") // the overlay lets time pass during that wait
	}
	for name, p := range planted {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$", "-seed", "7")
		child.Env = append(os.Environ(), plantedVariable+"="+name)
		out, err := child.CombinedOutput()
		if err == nil {
			t.Errorf("%s: the run passes", name)
		}
		report := strings.Join(strings.Fields(string(out)), " ")
		for _, want := range []string{p.want, advice, "0.000 a1 starts", "a1 level=INFO"} {
			if !strings.Contains(report, want) {
				t.Errorf("%s: the report does not have %q:\n%s", name, want, out)
			}
		}
	}
}
