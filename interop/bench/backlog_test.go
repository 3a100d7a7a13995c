package bench

import (
	"context"
	"flag"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/bench -run Backlog -count=1 -timeout 90m -v -args -measure [-messages=10000000]
// [-only=backlog,backlog-3] [-rabbitmq]
var messages = flag.Int("messages", 10_000_000, "how many messages wait in the backlog")

// rabbitDrains is the maximum number of messages that the test drains from RabbitMQ's backlog.
const rabbitDrains = 1_000_000

// TestABacklogIsFilledRestartedAndDrained measures a long queue: its memory use, the node's restart
// time, and the drain rate while publishing continues. With -rabbitmq it measures RabbitMQ first.
// Without -measure it is a smoke test.
func TestABacklogIsFilledRestartedAndDrained(t *testing.T) {
	for _, l := range []load{{name: "backlog", nodes: 1}, {name: "backlog-3", nodes: 3}} {
		l.queues = 1
		l.bytes = 100
		l.window = 5000
		l.prefetch = 5000
		l.ackEvery = 100
		b := backlog{load: l, length: 2000, span: 100 * time.Millisecond}
		if *measuring {
			b.length, b.span = int64(*messages), *duration/2
		}
		if !wanted(l.name) || (!*measuring && l.nodes > 1) {
			continue
		}
		if *rabbit {
			t.Run(l.name+"/RabbitMQ", func(t *testing.T) {
				// RabbitMQ is not restarted: ten minutes after a restart, it reported none of its ten million
				// messages.
				b.broker, b.arguments = rabbitMQ(t, l.nodes), quorum
				b.fill(t)
				b.drain(t, min(b.length, rabbitDrains))
			})
		}
		t.Run(l.name+"/ours", func(t *testing.T) {
			c := ours(t, l.nodes)
			b.broker, b.arguments = c, nil
			b.fill(t)
			c.Node(1).Kill9()
			b.restart(t, func() {
				must(t, c.Node(1).Start())
				must(t, c.WaitReady(harness.Timeout))
			})
			b.drain(t, b.length)
		})
	}
}

// backlog is a long queue that is measured on each broker in turn.
type backlog struct {
	load
	broker broker
	length int64
	span   time.Duration
	half   int // half the publish rate, per second, that a client library reaches on the first broker
}

func (b *backlog) url() string { return b.broker.URLs()[0] }

func (b *backlog) fill(t *testing.T) {
	must(t, b.arrange(b.url(), b.declare))
	m := newMeter()
	b.until(t, "filled", m, m.Confirmed.Load, b.length)
}

func (b *backlog) restart(t *testing.T, start func()) {
	begin := time.Now()
	start()
	var q amqp.Queue
	for int64(q.Messages) < b.length {
		err := b.arrange(b.url(), func(ch *amqp.Channel) (err error) {
			q, err = ch.QueueDeclarePassive(b.queue(0), true, false, false, false, nil)
			return err
		})
		if time.Since(begin) > harness.Timeout {
			t.Fatalf("%d of %d messages are there: %v", q.Messages, b.length, err)
		}
		loadgen.Wait(t.Context(), 10*time.Millisecond)
	}
	t.Logf("ready with all messages %.2f s after the start", time.Since(begin).Seconds())
	b.resident(t)
}

func (b *backlog) drain(t *testing.T, n int64) {
	if b.half == 0 {
		rate, _ := b.publish(t, 0)
		b.half = max(1, rate/2)
	}
	rate, confirm := b.publish(t, b.half)
	t.Logf("at half, %d/s: confirm %v", rate, confirm)
	m := newMeter()
	m.Consuming.Add(1)
	b.until(t, "drained while more came", m, m.Consumed.Load, n, func(ctx context.Context) {
		rawConsume(ctx, b.load, m, b.url(), b.names())
	})
}

// publish publishes with the client library for one measuring period. It returns the achieved rate
// and the confirm latencies.
func (b *backlog) publish(t *testing.T, rate int) (reached int, confirm percentiles) {
	l, m := b.load, newMeter()
	l.rate = rate
	m.Sampling.Store(true)
	defer drive(t, func(ctx context.Context) { libProduce(ctx, l, m, b.url(), l.names()) })()
	must(t, m.hold(b.span))
	confirm, _ = m.latencies()
	reached = int(float64(m.Confirmed.Load()) / b.span.Seconds())
	m.Pause() // none of this publisher's messages may follow the next publisher's
	must(t, m.until(func() bool { return m.Paused.Load() == 1 && m.Confirmed.Load() >= m.Published.Load() }))
	return reached, confirm
}

// until runs a publisher and other clients until they have reached a number of messages.
func (b *backlog) until(t *testing.T, what string, m *meter, reached func() int64, goal int64, clients ...func(context.Context)) {
	before, err := b.broker.spent()
	must(t, err)
	begin := time.Now()
	defer drive(t, append(clients, func(ctx context.Context) { rawProduce(ctx, b.load, m, b.url(), b.names()) })...)()
	for at := reached(); at < goal; at = reached() {
		must(t, m.hold(10*time.Millisecond))
		must(t, m.until(func() bool { return reached() > at }))
	}
	m.Pause()
	n, took := float64(reached()), time.Since(begin)
	after, err := b.broker.spent()
	must(t, err)
	t.Logf("%s: %.0f messages/s, cpu %.1f us/msg", what, n/took.Seconds(), after.minus(before).per(n).cpu)
	b.resident(t)
}

func (b *backlog) resident(t *testing.T) {
	if c, ok := b.broker.(nodes); ok {
		t.Logf("%d MB resident", resident(t, c.Node(1))/1e6)
	}
}
