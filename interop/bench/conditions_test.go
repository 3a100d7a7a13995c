package bench

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// condition is one row of a comparison: a broker under a load, after some preparation.
type condition struct {
	name   string
	broker broker
	load   load
	// during prepares a round, and returns a function that ends it. May be nil.
	during func() (end func())
	rounds []figures
}

// alternate measures each combination of broker and load in turn, round after round, and logs the
// medians.
func alternate(t *testing.T, all ...*condition) {
	times := 1
	warmup := 100 * time.Millisecond
	lasts := 200 * time.Millisecond
	if *measuring {
		times, warmup, lasts = *rounds, 2*time.Second, *duration
	}
	all = slices.DeleteFunc(all, func(c *condition) bool { return !wanted(c.load.name) })
	for range times {
		for _, c := range all {
			end := func() {}
			if c.during != nil {
				end = c.during()
			}
			f, err := measureLossless(c.broker, c.load, warmup, lasts)
			end()
			if err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			c.rounds = append(c.rounds, f)
		}
	}
	var table strings.Builder
	for _, c := range all {
		fmt.Fprintf(&table, "\n  %-44s %7.0f/s  cpu %6.1f us/msg  confirm p50 %6.2f p90 %6.2f p99 %6.2f ms", c.name,
			c.median(func(f figures) float64 { return f.publishRate }), c.median(func(f figures) float64 { return f.cpu }),
			c.median(func(f figures) float64 { return f.confirm.p50 }), c.median(func(f figures) float64 { return f.confirm.p90 }),
			c.median(func(f figures) float64 { return f.confirm.p99 }))
	}
	t.Logf("medians of %d rounds:%s", times, table.String())
}

func (c *condition) median(of func(figures) float64) float64 { return median(c.rounds, of) }

// measureLossless measures a broker under a load, and then waits until every published message has
// been consumed.
func measureLossless(b broker, l load, warmup, lasts time.Duration) (figures, error) {
	ctx, cancel := context.WithCancel(context.Background())
	s := side{load: l, meter: newMeter()}
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	if err := l.start(ctx, b.URLs(), s.meter, &clients); err != nil {
		return figures{}, err
	}
	// The clients' own garbage collections would dominate the tail latency of every broker.
	runtime.GC()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(2 << 30))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	f, err := s.meter.measure(b, warmup, lasts)
	if err != nil {
		return f, err
	}
	s.meter.Pause()
	return f, s.settle()
}

// versions returns the binaries to measure by name: this version's, and that of -before.
func versions() (all [][2]string) {
	if *before != "" {
		all = append(all, [2]string{"before", *before})
	}
	return append(all, [2]string{"ours", ""})
}

func always(argv []string) func(*harness.Node) []string {
	return func(*harness.Node) []string { return argv }
}

// TestSlowSyncs measures confirms on three nodes whose every fsync takes 4 ms longer, as on a cloud
// volume.
func TestSlowSyncs(t *testing.T) {
	l := named("lib3-500")
	slow := harness.Delaying("fsync,fdatasync", 4*time.Millisecond)
	if !*measuring {
		alternate(t, &condition{name: "slow", load: l, broker: nodes{harness.Start(t, harness.Options{Wrap: always(slow)})}})
		return
	}
	var all []*condition
	for _, disk := range []struct {
		name string
		wrap []string
	}{{"fast disk", nil}, {"syncs 4 ms slower", slow}} {
		for _, v := range versions() {
			c := harness.Start(t, harness.Options{Nodes: l.nodes, Direct: true, Binary: v[1], Wrap: always(disk.wrap)})
			all = append(all, &condition{name: disk.name + ", " + v[0], load: l, broker: nodes{c}})
		}
		all = append(all, &condition{
			name:   disk.name + ", minimal broker",
			load:   l.undeclared(),
			broker: startMinimal(t, l.nodes, 0, disk.wrap),
		})
		if *withRabbit {
			all = append(all, wrappedRabbitMQ(t, disk.name, l, disk.wrap))
		}
	}
	alternate(t, all...)
}

// wrappedRabbitMQ starts a cluster of RabbitMQ under a wrapper command.
func wrappedRabbitMQ(t *testing.T, name string, l load, wrap []string) *condition {
	var b other
	for _, r := range harness.StartRabbitMQs(t, l.nodes) {
		if r.Wrap = wrap; wrap != nil {
			r.Kill9()
			r.Start()
		}
		b.urls, b.pids = append(b.urls, r.URL), append(b.pids, r.Pid())
	}
	l.arguments = quorum
	return &condition{name: name + ", RabbitMQ", load: l, broker: b}
}

// TestSlowReads measures a client's confirms while four others consume backlogs from a disk that
// takes 2 ms for each read.
func TestSlowReads(t *testing.T) {
	l := named("lib-500")
	backlogs := load{name: "backlogs", queues: 4, bytes: 4096, window: 1000, prefetch: 100, ackEvery: 1}
	length := 400
	if *measuring {
		length = 3 * *rounds * int(duration.Seconds()+2) * 25_000 // three conditions read our backlogs
	}
	slow := harness.Delaying("pread64,preadv,preadv2", 2*time.Millisecond)
	var alone []*condition
	for _, v := range versions() {
		c := harness.Start(t, harness.Options{Direct: true, Binary: v[1], Wrap: always(slow)})
		alone = append(alone, &condition{name: "no readers, " + v[0], load: l, broker: nodes{c}})
	}
	if *measuring && *withRabbit {
		alone = append(alone, wrappedRabbitMQ(t, "no readers", l, slow))
	}
	var all []*condition
	for _, c := range alone {
		backlogs.arguments = c.load.arguments
		backlogs.fill(t, c.broker, length)
		read := *c
		read.name = strings.Replace(c.name, "no readers", "four readers", 1)
		read.during = func() func() { return backlogs.read(t, c.broker, read.name) }
		all = append(all, c, &read)
	}
	// For comparison, run the backlog consumers on a separate node, which shares only the host with
	// the measured broker.
	source := alone[len(versions())-1].broker
	backlogs.arguments = nil
	for _, c := range []condition{
		{name: "ours", load: l, broker: nodes{harness.Start(t, harness.Options{Direct: true, Wrap: always(slow)})}},
		{name: "minimal broker", load: l.undeclared(), broker: startMinimal(t, 1, 0, nil)},
	} {
		disturbed := c
		disturbed.name, c.name = "readers on a neighbour, "+c.name, "idle neighbour, "+c.name
		disturbed.during = func() func() { return backlogs.read(t, source, disturbed.name) }
		all = append(all, &c, &disturbed)
	}
	alternate(t, all...)
}

// fill publishes at least the given number of messages to the load's queues together.
func (l load) fill(t *testing.T, b broker, messages int) {
	url, m := b.URLs()[0], newMeter()
	must(t, l.arrange(url, l.declare))
	var producers []func(context.Context)
	for _, queue := range l.names() {
		producers = append(producers, func(ctx context.Context) { rawProduce(ctx, l, m, url, []string{queue}) })
	}
	defer drive(t, producers...)()
	for at := int64(0); at < int64(messages); at = m.Confirmed.Load() {
		must(t, m.until(func() bool { return m.Confirmed.Load() > at }))
		must(t, m.hold(time.Millisecond))
	}
}

// read consumes the load's queues until end is called, which logs the rate. It uses plain sockets:
// a client library's garbage would delay the measured client, which is in the same process.
func (l load) read(t *testing.T, b broker, name string) (end func()) {
	m, began := newMeter(), time.Now()
	var consumers []func(context.Context)
	for _, queue := range l.names() {
		m.Consuming.Add(1)
		consumers = append(consumers, func(ctx context.Context) { rawConsume(ctx, l, m, b.URLs()[0], []string{queue}) })
	}
	stop := drive(t, consumers...)
	return func() {
		must(t, m.hold(0))
		consumed := m.Consumed.Load()
		t.Logf("%s: %.0f messages/s from the backlogs", name, float64(consumed)/time.Since(began).Seconds())
		if *measuring && m.until(func() bool { return m.Consumed.Load() > consumed }) != nil {
			t.Errorf("%s: the backlogs ran out, so the round measured no readers", name)
		}
		stop()
	}
}

// TestManyClients measures the confirms of 2,500 publishers, each with a queue and a consumer.
func TestManyClients(t *testing.T) {
	for _, l := range []load{named("5000-clients"), named("5000-clients-3")} {
		if !*measuring {
			l.queues, l.rate = 10, 50
		}
		if !wanted(l.name) || (!*measuring && l.nodes > 1) {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			all := []*condition{
				{name: "null broker", load: l.undeclared(), broker: startNull(t, "0-9-1")},
				{name: "minimal broker", load: l.undeclared(), broker: startMinimal(t, l.nodes, 0, nil)},
			}
			for _, v := range versions() {
				c := harness.Start(t, harness.Options{Nodes: l.nodes, Direct: true, Binary: v[1]})
				all = append(all, &condition{name: v[0], load: l, broker: nodes{c}})
			}
			alternate(t, all...)
		})
	}
}
