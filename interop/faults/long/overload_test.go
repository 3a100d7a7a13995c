package long

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var overload = flag.Duration("overload", 0, "the length of the overload; 0 leaves that test out")

// overloadRound is the time after which the clients' history is checked and dropped, which bounds the test's memory.
const overloadRound = time.Minute

// The clients publish as fast as a large window allows, at each node and through a sidecar. Rounds of small messages,
// which load the processors, alternate with rounds of large ones, which load the disks and the network.
func TestFullOverloadOnHealthyNodesMovesNothing(t *testing.T) {
	if *overload == 0 {
		return // make long ONLY=overload runs it
	}
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: append(witness, "--groups", "1")})
	must(t, p.Protect(3*time.Second)) // the shortest time
	sidecar := harness.StartSidecar(t, p.Source.Node(1).AMQP)
	harness.Eventually(t, func(ctx context.Context) error { // the first leaders are spread once, whatever the load
		groups, err := p.Source.Node(1).Groups(ctx)
		if err == nil && (groups[0].Leader == groups[1].Leader || groups[0].Leader == 0) {
			return errors.New("the leaders have not been spread yet")
		}
		return err
	})
	must(t, p.WaitProtected(harness.Timeout))
	before := standing(t, p, sidecar)
	rounds := max(2, int(*overload/overloadRound))
	for round := range rounds {
		l, err := load.Start(t.Context(), load.Options{
			URLs:   append(p.Source.URLs(), sidecar.URL()),
			Queues: []load.Queue{{Name: "first", Producers: 8, Consumers: 4}, {Name: "second", Producers: 8, Consumers: 4}},
			Window: 1000, Prefetch: 1000, BacklogMax: 50_000, Bytes: []int{256, 16 << 10}[round%2],
			Heartbeat: time.Minute, Seed: uint64(round),
		})
		must(t, err)
		t.Cleanup(l.Stop)
		for began := time.Now(); time.Since(began) < *overload/time.Duration(rounds); time.Sleep(2 * time.Second) {
			if now := standing(t, p, sidecar); !slices.Equal(now, before) {
				t.Fatalf("in round %d, something has moved:\nbefore: %q\nnow:    %q", round+1, before, now)
			}
		}
		logWaits(t, p.Source.Node(1))
		finishOverload(t, l)
	}
	must(t, p.WaitProtected(harness.Timeout))
}

// standing describes everything that an overload must not change.
func standing(t *testing.T, p *harness.Pair, sidecar *harness.Node) (facts []string) {
	ctx := t.Context()
	for _, n := range slices.Concat(p.Source.Members(), p.Standby.Members()) {
		link, err := n.LinkStatus(ctx)
		must(t, err)
		groups, err := n.Groups(ctx)
		must(t, err)
		facts = append(facts, fmt.Sprintf("node %d of the %s: terms %d and %d", n.ID, link.Role, groups[0].Term, groups[1].Term))
	}
	for _, n := range p.Source.Members() {
		if !n.Ready(ctx) { // an avoided node fails this check
			facts = append(facts, fmt.Sprintf("node %d is not ready", n.ID))
		}
	}
	metrics, err := sidecar.Metrics(ctx)
	must(t, err)
	return append(facts, fmt.Sprintf("%v resumed connections", metrics["understudy_sidecar_resumes_total"]))
}

func logWaits(t *testing.T, n *harness.Node) {
	var nodes []struct {
		Waits []map[string]any `json:"confirm_waits"`
	}
	must(t, n.Get(t.Context(), "/api/nodes", &nodes))
	t.Logf("the waits of each node: %v", nodes)
}

func finishOverload(t *testing.T, l *load.Load) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	l.StopProducers()
	must(t, l.WaitEmpty(ctx))
	l.StopConsumers()
	must(t, l.Drain(ctx))
	report := checker.Check(l.History, l.Single)
	t.Log(report)
	if !report.OK() || report.Confirmed == 0 || l.Breaks() > 0 {
		t.Fatalf("%d connections were lost; the checker's examples: %q", l.Breaks(), report.Examples)
	}
}
