package bench

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

// TestOneMessageIsFoundAmongMany measures a search of the message history: its time and memory, and
// the confirms of another client meanwhile. Waiting messages need the most memory, and consumed
// ones the most time. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run FoundAmongMany -count=1 -v -args -measure [-messages=10000000]
func TestOneMessageIsFoundAmongMany(t *testing.T) {
	for _, outcome := range []string{"waiting", "acknowledged"} {
		t.Run(outcome, func(t *testing.T) { findAmongMany(t, outcome) })
	}
}

func findAmongMany(t *testing.T, outcome string) {
	b := backlog{load: load{name: "history", nodes: 1, queues: 1, bytes: 100, window: 5000}, length: 1000, span: 100 * time.Millisecond}
	if *measuring {
		b.length = int64(*messages)
		b.span = 5 * time.Second
	}
	b.prefetch = 5000
	b.ackEvery = 100
	c := nodes{
		Cluster: harness.Start(t, harness.Options{
			Direct: true,
			Args:   []string{"--history-bytes", "8GiB", "--link-hold-disk-percent", "100"},
		}),
	}
	node := c.Node(1)
	b.broker = c
	b.fill(t)
	if outcome == "acknowledged" {
		m := newMeter()
		m.Consuming.Add(1)
		stop := drive(t, func(ctx context.Context) { rawConsume(ctx, b.load, m, b.url(), b.names()) })
		must(t, m.until(func() bool { return m.Consumed.Load() >= b.length && b.ready(t) == 0 }))
		stop()
	}
	_, err := node.Do(t.Context(), "POST", "/api/exchanges/%2F/amq.default/publish",
		strings.NewReader(`{"routing_key":"`+b.queue(0)+`","payload":"x","properties":{"message_id":"needle"}}`))
	must(t, err)
	b.rate = 2000
	b.publish(t, b.rate) // lets the node finish its checkpoints
	_, alone := b.publish(t, b.rate)

	m := newMeter()
	m.Sampling.Store(true)
	defer drive(t, func(ctx context.Context) { libProduce(ctx, b.load, m, b.url(), b.names()) })()
	before := resident(t, node)
	peak := before
	began := time.Now()
	done := make(chan string, 1)
	go func() {
		out, err := node.Command(t.Context(), "messages", "find", "--id", "needle")
		done <- fmt.Sprintf("%s(error: %v)", out, err)
	}()
	for len(done) == 0 {
		must(t, m.hold(100*time.Millisecond))
		peak = max(peak, resident(t, node))
	}
	during, _ := m.latencies()
	out := <-done
	t.Logf("%s\nfound in %.1f s with %d MB more memory\nconfirms before: %v\nconfirms during: %v",
		out, time.Since(began).Seconds(), (peak-before)/1e6, alone, during)
	if !strings.Contains(out, "needle in vhost") || !strings.Contains(out, "completely") {
		t.Error("the message was not found")
	}
}
