//go:build interop

package bench

import (
	"flag"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var proxyClients = flag.Int("proxy-clients", 10_000, "clients of TestTheLeadersCPUWithClientsAtAProxy; half of them publish once a second")

// leaderOnly is a broker whose clients are at some nodes, and whose costs are the leader's CPU
// time.
type leaderOnly struct {
	leader *harness.Node
	urls   []string
}

func (b leaderOnly) URLs() []string { return b.urls }

func (b leaderOnly) spent() (counters, error) {
	cpu, err := b.leader.CPU()
	return counters{cpu: cpu}, err
}

// go test -tags interop ./interop/bench -run AtAProxy -v -args -measure [-proxy-clients=N]
//
// TestTheLeadersCPUWithClientsAtAProxy compares clients at the leader with the same clients at a
// proxy. Without -measure it shows that this can be measured.
func TestTheLeadersCPUWithClientsAtAProxy(t *testing.T) {
	l := load{name: "proxy", nodes: 3, queues: 10, bytes: 256, window: 10, prefetch: 100, ackEvery: 1, rate: 10}
	warmup, lasts := 200*time.Millisecond, time.Second
	if *measuring {
		l.queues, l.rate, warmup, lasts = *proxyClients/2, 1, 5*time.Second, *duration
	}
	var cpu [2]float64
	for i, place := range []string{"the leader", "a proxy"} {
		c, proxies := harness.StartWithProxies(t, harness.Options{Nodes: l.nodes, Direct: true, Args: []string{"--groups", "1"}}, 1)
		id, term, err := c.WaitLeader(1, harness.Timeout)
		must(t, err)
		at := []*harness.Node{c.Node(id), proxies[0]}[i]
		f, err := measure(leaderOnly{c.Node(id), []string{at.URL()}}, l, warmup, lasts)
		must(t, err)
		if _, now := c.Leader(t.Context(), 1); now != term && *measuring {
			t.Fatal("the leader has changed during the measurement: repeat it")
		}
		c.Stop()
		cpu[i] = f.cpu
		t.Logf("%d clients at %s: %.0f messages/s, the leader's CPU %.1f us per message, confirm %v",
			2*l.queues, place, f.consumeRate, f.cpu, f.confirm)
	}
	t.Logf("ratio %.2f", cpu[1]/cpu[0])
	if *measuring && cpu[1] > 0.6*cpu[0] {
		t.Error("a proxy saves the leader less than 40 % of its CPU time per message")
	}
}
