package bench

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/rawclient"
)

const streamReaders = 5

// TestStreams fills a stream with -messages, has five readers read it from its first message on while a publisher goes on, and does the
// same with RabbitMQ. Without -measure it shows that this can be measured.
func TestStreams(t *testing.T) {
	n, lasts := int64(2000), 100*time.Millisecond
	if *measuring {
		n, lasts = int64(*messages), *duration
	}
	t.Run("understudy", func(t *testing.T) {
		b := ours(t, 1)
		measureStream(t, b, n, lasts, func() {
			bytes, err := b.Node(1).VmRSS()
			must(t, err)
			t.Logf("  %d MB resident", bytes/1e6)
		})
	})
	if *measuring {
		t.Run("rabbitmq", func(t *testing.T) { measureStream(t, rabbitMQ(t, 1), n, lasts, func() {}) })
	}
}

func measureStream(t *testing.T, b broker, n int64, lasts time.Duration, look func()) {
	l := load{name: "stream", raw: true, queues: 1, bytes: 100, window: 1000, prefetch: 1000, ackEvery: 100, arguments: amqp.Table{"x-queue-type": "stream"}}
	url, m, queues := b.URLs()[0], newMeter(), []string{l.queue(0)}
	must(t, l.arrange(url, func(ch *amqp.Channel) error { _, err := l.declare(ch); return err }))
	for _, part := range []int64{n / 5, n} {
		stop := drive(t, func(ctx context.Context) { rawProduce(ctx, l, m, url, queues) })
		for m.confirmed.Load() < part {
			must(t, m.hold(10*time.Millisecond))
		}
		stop()
		t.Logf("%d messages", m.confirmed.Load())
		look()
	}
	rates := func() (published, read float64) {
		must(t, m.hold(lasts/4))
		confirmed, consumed, begin := m.confirmed.Load(), m.consumed.Load(), time.Now()
		must(t, m.hold(lasts))
		took := time.Since(begin).Seconds()
		return float64(m.confirmed.Load()-confirmed) / took, float64(m.consumed.Load()-consumed) / took
	}
	reader := func(ctx context.Context) {
		for ctx.Err() == nil {
			if err := readStream(ctx, l, m, url, n); err != nil && ctx.Err() == nil {
				m.fail(err)
				return
			}
		}
	}
	for _, l.rate = range []int{20_000, 0} {
		stop := drive(t, func(ctx context.Context) { libProduce(ctx, l, m, url, queues) })
		alone, _ := rates()
		stopReaders := drive(t, slices.Repeat([]func(context.Context){reader}, streamReaders)...)
		beside, read := rates()
		t.Logf("a publisher of %.0f messages/s (set to %d) keeps %.2f of that while %d readers get %.0f/s", alone, l.rate, beside/alone, streamReaders, read)
		look()
		stopReaders()
		stop()
	}
}

// drive runs clients until stop is called.
func drive(t *testing.T, clients ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, f := range clients {
		wg.Go(func() { f(ctx) })
	}
	return func() { cancel(); wg.Wait() }
}

// readStream reads the first n messages of the load's stream.
func readStream(ctx context.Context, l load, m *meter, url string, n int64) error {
	conn, err := rawclient.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	err = conn.ConsumeWith(l.queue(0), l.prefetch, rawclient.Table{"x-stream-offset": "first"})
	for i := 1; int64(i) <= n && err == nil; i++ {
		var d rawclient.Delivery
		if d, err = conn.Next(); err == nil && i%l.ackEvery == 0 {
			m.consumed.Add(int64(l.ackEvery))
			conn.Ack(d.Tag, true)
		}
		if err == nil && !conn.Pending() {
			err = conn.Flush()
		}
	}
	return err
}
