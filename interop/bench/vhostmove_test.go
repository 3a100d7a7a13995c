package bench

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	clients "github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/bench -run VhostMove -count=1 -v -args -measure
//
// TestVhostMove measures how long clients pause while a vhost with a million messages moves, first
// to another group and then into four fragments. Both sites have three nodes, and confirms wait for
// the standby. Without -measure it shows that this can be measured.
func TestVhostMove(t *testing.T) {
	b := backlog{load: load{name: "moved", nodes: 1, queues: 1, bytes: 256, window: 5000}, length: 2000}
	if *measuring {
		b.nodes, b.length = 3, 1_000_000
	}
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: b.nodes, Direct: true, Args: append(witness, "--groups", "4")})
	b.broker = nodes{Cluster: p.Source}
	b.fill(t)
	must(t, p.Protect(10*time.Second))
	before := b.ready(t)
	for _, flags := range []string{"--to-group 2", "--fragments 4"} {
		moveUnderLoad(t, p.Source, flags)
		if after := b.ready(t); after != before {
			t.Fatalf("%s: the backlog had %d messages, and has %d", flags, before, after)
		}
	}
	must(t, p.WaitEqual(harness.Timeout))
}

func (b *backlog) ready(t *testing.T) int {
	var q amqp.Queue
	must(t, b.arrange(b.url(), func(ch *amqp.Channel) (err error) {
		q, err = ch.QueueDeclarePassive(b.queue(0), true, false, false, false, nil)
		return err
	}))
	return q.Messages
}

func moveUnderLoad(t *testing.T, c *harness.Cluster, flags string) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	l, err := clients.Start(ctx, clients.Options{
		URLs: c.URLs(), Queues: []clients.Queue{{Name: "work", Producers: 4, Consumers: 4}}, Rate: 250, Window: 200, Bytes: 256,
	})
	must(t, err)
	defer l.Stop()
	awaitConfirm(t, l.History)
	began := time.Now()
	out, err := c.Node(1).Command(ctx, append([]string{"vhosts", "move", "/"}, strings.Fields(flags)...)...)
	must(t, err)
	took := time.Since(began)
	awaitConfirm(t, l.History)
	l.StopProducers()
	l.StopConsumers()
	must(t, l.Drain(ctx))
	if strings.Contains(flags, "fragments") {
		l.History.WaiveOrder("work")
	}
	r := checker.Check(l.History, l.Single)
	if !r.OK() {
		t.Errorf("%s: %q", flags, r.Examples)
	}
	confirms, deliveries := longestPauses(l.History)
	t.Logf("%s%s took %.1f s; confirms paused for %.2f s, and deliveries for %.2f s\n%v",
		out, flags, took.Seconds(), confirms.Seconds(), deliveries.Seconds(), r)
}

func awaitConfirm(t *testing.T, h *checker.History) {
	for before, began := h.Confirmed(), time.Now(); h.Confirmed() < before+100; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > harness.Timeout {
			t.Fatal("the clients get no confirms")
		}
	}
}

// longestPauses returns the longest time without a confirm for any one producer, and without a
// delivery.
func longestPauses(h *checker.History) (confirms, deliveries time.Duration) {
	longestGap := func(times []checker.Time) (gap time.Duration) {
		slices.Sort(times)
		for i := 1; i < len(times); i++ {
			gap = max(gap, time.Duration(times[i]-times[i-1]))
		}
		return gap
	}
	for _, p := range h.Producers {
		var times []checker.Time
		for _, a := range p.Attempts {
			if a.Outcome == checker.Confirmed {
				times = append(times, a.OutcomeAt)
			}
		}
		confirms = max(confirms, longestGap(times))
	}
	var times []checker.Time
	for _, c := range h.Consumers {
		for i := 0; i < len(c.Deliveries) && !c.Drain; i++ {
			times = append(times, c.Deliveries[i].At)
		}
	}
	return confirms, longestGap(times)
}
