package bench

import (
	"context"
	"flag"
	"math"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/bench -run LinkCost -count=1 -timeout 40m -v -args -measure [-duration=2s]
// [-rounds=20] [-only=NAME]
var rounds = flag.Int("rounds", 10, "how often each side of a comparison is measured")

// linkLoads are the loads under which a primary is measured. A load without a rate runs at half the
// primary's maximum.
var linkLoads = []load{
	{name: "link-500", nodes: 1, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 500},
	{name: "link-2000", nodes: 1, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 2000},
	{name: "link-half", nodes: 1, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
	{name: "link3-2000", nodes: 3, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 2000},
	{name: "link3-half", nodes: 3, queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1},
}

// TestLinkCost measures what a standby costs its primary. Without -measure it is a smoke test.
func TestLinkCost(t *testing.T) {
	chosen := linkLoads[:1]
	warmup := 200 * time.Millisecond
	lasts := 500 * time.Millisecond
	times := 1
	if *measuring {
		chosen, warmup, lasts, times = linkLoads, 3*time.Second, *duration, *rounds
	}
	for _, l := range chosen {
		if !wanted(l.name) {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			p, err := attach(t, harness.PairOptions{Nodes: l.nodes, Direct: true}, *measuring)
			if err == nil && l.rate == 0 {
				l, err = l.half(p, warmup, lasts)
			}
			var c comparison
			if err == nil {
				c, err = compare(p, l, warmup, lasts, times)
			}
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%s: %d nodes, %d messages/s of %d bytes%v", l.name, l.nodes, l.rate*l.queues, l.bytes, c)
		})
	}
}

// A standby's requests add no entries to the primary's log, so sequential publishes need as many
// syncs with a standby as without.
func TestAStandbyCostsItsPrimaryNoSyncs(t *testing.T) {
	const publishes, slack = 300, 15
	p := harness.StartPair(t, harness.PairOptions{Direct: true})
	with := syncsOf(t, p.Source, publishes)
	p.Standby.KillAll()
	without := syncsOf(t, p.Source, publishes)
	t.Logf("%d publishes cost %d syncs with a standby and %d without", publishes, with, without)
	if with > without+slack {
		t.Errorf("%d syncs with a standby, %d without", with, without)
	}
}

// syncsOf publishes n messages, each once the one before is confirmed, and counts the syncs.
func syncsOf(t *testing.T, c *harness.Cluster, n int) int {
	t.Helper()
	conn, ch, err := loadgen.Dial(c.URLs()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	const queue = "one-by-one"
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	before, err := count(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*harness.Timeout)
	defer cancel()
	for i := range n {
		confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, false,
			false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err != nil {
			t.Fatal(err)
		}
		if acked, err := confirm.WaitContext(ctx); err != nil || !acked {
			t.Fatalf("publish %d: acked %v, %v", i, acked, err)
		}
	}
	after, err := count(c)
	if err != nil {
		t.Fatal(err)
	}
	return int(after.syncs - before.syncs)
}

// CPU time that is explained by additional syncs must not count as a cost of the standby.
func TestAStandbysCostIsCorrectedForSyncs(t *testing.T) {
	side := func(extra float64, syncs ...float64) (all []figures) {
		for _, s := range syncs {
			all = append(all, figures{syncs: s, cpu: 20 + s/10 + extra})
		}
		return all
	}
	c := comparison{side(0, 300, 500, 400), side(7, 800, 700)}
	if got := c.extra(); math.Abs(got-7) > 1e-9 {
		t.Errorf("%v us/msg, want 7", got)
	}
}

func TestAMedianIsTheMiddleOne(t *testing.T) {
	var all []figures
	for i, want := range []float64{3, 4, 5} { // the medians of {3}, {3, 5} and {3, 5, 9}
		all = append(all, figures{cpu: []float64{3, 5, 9}[i]})
		if got := medians(all).cpu; got != want {
			t.Errorf("of %d: %v, want %v", i+1, got, want)
		}
	}
}
