package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// load describes the clients, queues and messages of a benchmark.
type load struct {
	name      string
	nodes     int
	raw       bool
	v10       bool // over AMQP 1.0
	null      bool // skip declarations, which a baseline broker does not support
	traced    bool // every message has a traceparent; not over AMQP 1.0
	queues    int  // each with one producer and one consumer, unless clients share them
	share     int  // queues that a producer publishes to in turn, and a consumer consumes from; 0 for 1. Not with raw
	fanout    bool // one producer publishes to all queues at once
	halved    bool // run at half the broker's maximum rate; with several brokers, the slowest one's
	bytes     int  // body size, at least 8
	window    int  // unconfirmed publishes per producer
	prefetch  int
	ackEvery  int        // deliveries per ack
	arguments amqp.Table // queue arguments
	rate      int        // publishes per second and producer, 0 as fast as confirms allow; not with raw
}

func (l load) traffic() loadgen.Traffic {
	return loadgen.Traffic{
		Exchange: l.exchange(),
		Bytes:    l.bytes,
		Window:   l.window,
		Prefetch: l.prefetch,
		AckEvery: l.ackEvery,
		Rate:     l.rate,
		Headers:  l.headers,
	}
}

func libProduce(ctx context.Context, l load, m *meter, url string, queues []string) {
	l.traffic().Produce(ctx, m.Meter, url, queues)
}

func libConsume(ctx context.Context, l load, m *meter, url string, queues []string) {
	l.traffic().Consume(ctx, m.Meter, url, queues)
}

// broker is the target of a load.
type broker interface {
	URLs() []string
	spent() (counters, error)
}

// nodes is an Understudy cluster as the target of a load.
type nodes struct{ *harness.Cluster }

func (n nodes) spent() (counters, error) { return count(n.Cluster) }

// figures are the results of a measurement. The broker's counters are summed over its nodes and
// divided by the number of messages consumed.
type figures struct {
	publishRate, consumeRate float64 // messages per second
	cpu                      float64 // microseconds per message
	syncs, reads, writes     float64 // fsyncs, read and write calls per 1,000 messages
	allocations              float64 // per message
	confirm, e2e             percentiles
}

func (f figures) String() string {
	return fmt.Sprintf("publish %7.0f/s  consume %7.0f/s  cpu %6.1f us/msg  fsyncs %6.1f  reads %6.1f  writes %6.1f /1000 msg  allocs %5.2f/msg  confirm %v  e2e %v",
		f.publishRate, f.consumeRate, f.cpu, f.syncs, f.reads, f.writes, f.allocations, f.confirm, f.e2e)
}

// measure puts a load on a broker, lets it warm up and measures for the duration.
func measure(c broker, l load, warmup, duration time.Duration) (figures, error) {
	ctx, cancel := context.WithCancel(context.Background())
	m := newMeter()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if err := l.start(ctx, c.URLs(), m, &wg); err != nil {
		return figures{}, err
	}
	return m.measure(c, warmup, duration)
}

// measure warms up, and then measures the broker's costs and the clients' rates and latencies.
func (m *meter) measure(c broker, warmup, duration time.Duration) (figures, error) {
	if err := m.hold(warmup); err != nil {
		return figures{}, err
	}
	m.Sampling.Store(true)
	f, err := m.span(c, duration)
	m.Sampling.Store(false)
	f.confirm, f.e2e = m.latencies()
	return f, err
}

// span measures the broker's costs and the clients' rates, but not latencies, for the duration. If
// a disk stalls for longer, it continues until a message is consumed.
func (m *meter) span(c broker, duration time.Duration) (figures, error) {
	before, err := c.spent()
	if err != nil {
		return figures{}, err
	}
	confirmed := m.Confirmed.Load()
	consumed := m.Consumed.Load()
	begin := time.Now()
	if err := m.hold(duration); err != nil {
		return figures{}, err
	}
	for m.Consumed.Load() == consumed && time.Since(begin) < duration+harness.Timeout {
		if err := m.hold(10 * time.Millisecond); err != nil {
			return figures{}, err
		}
	}
	took := time.Since(begin).Seconds()
	confirmed, consumed = m.Confirmed.Load()-confirmed, m.Consumed.Load()-consumed
	after, err := c.spent()
	if err != nil {
		return figures{}, err
	}
	if consumed == 0 {
		return figures{}, errors.New("nothing was consumed")
	}
	f := after.minus(before).per(float64(consumed))
	f.publishRate = float64(confirmed) / took
	f.consumeRate = float64(consumed) / took
	return f, nil
}

// hold waits for d. It returns early with the first error of a client.
func (m *meter) hold(d time.Duration) error {
	select {
	case err := <-m.Failed():
		return err
	case <-time.After(d):
		return nil
	}
}

// start declares the queues and starts the clients, spread over the nodes. Producers start once all
// consumers are attached.
func (l load) start(ctx context.Context, urls []string, m *meter, wg *sync.WaitGroup) error {
	if err := l.arrange(urls[0], l.declare); err != nil {
		return err
	}
	produce, consume := libProduce, libConsume
	if l.raw {
		produce, consume = rawProduce, rawConsume
	} else if l.v10 {
		produce, consume = lib10Produce, lib10Consume
	}
	shares := slices.Collect(slices.Chunk(l.names(), max(l.share, 1)))
	m.Consuming.Add(len(shares))
	for i, queues := range shares {
		wg.Go(func() { consume(ctx, l, m, urls[(i+1)%len(urls)], queues) })
	}
	m.Consuming.Wait()
	for i, queues := range shares {
		if i == 0 || !l.fanout {
			wg.Go(func() { produce(ctx, l, m, urls[i%len(urls)], queues) })
		}
	}
	return nil
}

// arrange calls do with a temporary channel, unless the broker supports no declarations.
func (l load) arrange(url string, do func(*amqp.Channel) error) error {
	if l.null {
		return nil
	}
	conn, ch, err := loadgen.Dial(url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return do(ch)
}

func (l load) queue(i int) string { return fmt.Sprintf("bench-%s-%d", l.name, i) }

// names returns the names of the load's queues.
func (l load) names() (queues []string) {
	for i := range l.queues {
		queues = append(queues, l.queue(i))
	}
	return queues
}

// declare makes the load's queues.
func (l load) declare(ch *amqp.Channel) (err error) {
	if l.fanout {
		err = ch.ExchangeDeclare(l.exchange(), amqp.ExchangeFanout, true, false, false, false, nil)
	}
	for i := 0; i < l.queues && err == nil; i++ {
		queue := l.queue(i)
		last := loadgen.Awaited(i, l.queues)
		if _, err = ch.QueueDeclare(queue, true, false, false, !last, l.arguments); err == nil && l.fanout {
			err = ch.QueueBind(queue, "", l.exchange(), !last, nil)
		}
	}
	return err
}

// producers returns the number of producers.
func (l load) producers() int {
	if l.fanout {
		return 1
	}
	return l.queues / max(l.share, 1)
}

// copies is how many queues get a message.
func (l load) copies() int {
	if l.fanout {
		return l.queues
	}
	return 1
}

// exchange returns the exchange to which the load publishes.
func (l load) exchange() string {
	if l.fanout {
		return "bench-" + l.name
	}
	return ""
}

// counters are the resources that the nodes have used, summed over the nodes.
type counters struct {
	cpu                             time.Duration
	syncs, reads, writes, allocated float64
}

func count(c *harness.Cluster) (counters, error) {
	var sum counters
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, n := range c.Running() {
		cpu, err1 := n.CPU()
		reads, err2 := n.IO("syscr")
		writes, err3 := n.IO("syscw")
		metrics, err4 := n.Metrics(ctx)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return sum, err
		}
		for _, name := range []string{syncsMetric, allocationsMetric} {
			if _, ok := metrics[name]; !ok {
				return sum, fmt.Errorf("/metrics has no %s", name)
			}
		}
		sum.cpu += cpu
		sum.reads += float64(reads)
		sum.writes += float64(writes)
		sum.syncs += metrics[syncsMetric]
		sum.allocated += metrics[allocationsMetric]
	}
	return sum, nil
}

// The names under which /metrics counts syncs of the log and allocations.
const (
	syncsMetric       = "understudy_log_fsync_seconds_count"
	allocationsMetric = "go_memstats_mallocs_total"
)

func (c counters) minus(b counters) counters {
	return counters{c.cpu - b.cpu, c.syncs - b.syncs, c.reads - b.reads, c.writes - b.writes, c.allocated - b.allocated}
}

func (c counters) per(messages float64) figures {
	return figures{
		cpu: float64(c.cpu.Microseconds()) / messages, allocations: c.allocated / messages,
		syncs: 1000 * c.syncs / messages, reads: 1000 * c.reads / messages, writes: 1000 * c.writes / messages,
	}
}
