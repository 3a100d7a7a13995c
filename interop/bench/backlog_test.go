package bench

import (
	"context"
	"flag"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

// go test ./interop/bench -run Backlog -count=1 -timeout 40m -v -args -measure [-messages=10000000]
var messages = flag.Int("messages", 10_000_000, "how many messages wait in the backlog")

// TestABacklogIsFilledRestartedAndDrained measures a long queue: what it takes in memory, how soon a node serves again, and how fast it is drained
// while more comes. Without -measure it shows that this can be measured.
func TestABacklogIsFilledRestartedAndDrained(t *testing.T) {
	n := int64(2000)
	if *measuring {
		n = int64(*messages)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Direct: true})
	node, l := c.Node(1), load{name: "backlog", raw: true, queues: 1, bytes: 100, window: 5000, prefetch: 5000, ackEvery: 100}
	must(t, l.arrange(c.URLs()[0], l.declare))
	queues := l.names()
	resident := func(when string) {
		bytes, err := node.VmRSS()
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: %d MB resident", when, bytes/1e6)
	}
	until := func(what string, m *meter, reached func() int64, clients ...func(context.Context)) {
		begin := time.Now()
		defer drive(t, clients...)()
		for reached() < n {
			if err := m.hold(10 * time.Millisecond); err != nil {
				t.Error(err)
				break
			}
		}
		t.Logf("%s: %.0f messages/s", what, float64(n)/time.Since(begin).Seconds())
	}
	m := newMeter()
	produce := func(ctx context.Context) { rawProduce(ctx, l, m, c.URLs()[0], queues) }
	until("filled", m, m.confirmed.Load, produce)
	resident("full")
	node.Kill9()
	begin := time.Now()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(harness.Patience); err != nil {
		t.Fatal(err)
	}
	t.Logf("ready %.2f s after the start", time.Since(begin).Seconds())
	resident("started")
	m = newMeter()
	m.consuming.Add(1)
	until("drained while more came", m, m.consumed.Load, produce, func(ctx context.Context) { rawConsume(ctx, l, m, c.URLs()[0], queues) })
	resident("drained")
}
