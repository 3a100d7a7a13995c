package bench

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

const streamReaders = 5

// TestStreams fills a stream with -messages, and has five readers read it from the start while a
// publisher continues. It does the same with RabbitMQ. Without -measure it is a smoke test.
func TestStreams(t *testing.T) {
	n, lasts := int64(2000), 100*time.Millisecond
	if *measuring {
		n, lasts = int64(*messages), *duration
	}
	paces := []streamPace{{publisher: 20_000}, {}}
	if *measuring {
		t.Run("rabbitmq", func(t *testing.T) {
			// Unthrottled readers take CPU time from the publisher, so also measure with a limited read
			// rate.
			paces = append(paces, streamPace{readers: 2.1 * measureStream(t, rabbitMQ(t, 1), n, lasts, paces, func() {})})
		})
	}
	t.Run("understudy", func(t *testing.T) {
		b := ours(t, 1)
		measureStream(t, b, n, lasts, paces, func() {
			bytes, err := b.Node(1).VmRSS()
			must(t, err)
			t.Logf("  %d MB resident", bytes/1e6)
		})
	})
}

// streamPace holds rates in messages per second; the readers' rate is their total. 0 means
// unlimited.
type streamPace struct{ publisher, readers float64 }

// measureStream measures a stream at each of the given publish and read rates. It returns the
// messages per second that the readers got in the last measurement.
func measureStream(t *testing.T, b broker, n int64, lasts time.Duration, paces []streamPace, look func()) (read float64) {
	l := load{
		name:      "stream",
		raw:       true,
		queues:    1,
		bytes:     100,
		window:    1000,
		prefetch:  1000,
		ackEvery:  100,
		arguments: amqp.Table{"x-queue-type": "stream"},
	}
	url := b.URLs()[0]
	m := newMeter()
	queues := []string{l.queue(0)}
	must(t, l.arrange(url, l.declare))
	for _, part := range []int64{n / 5, n} {
		stop := drive(t, func(ctx context.Context) { rawProduce(ctx, l, m, url, queues) })
		for m.Confirmed.Load() < part {
			must(t, m.hold(10*time.Millisecond))
		}
		stop()
		t.Logf("%d messages", m.Confirmed.Load())
		look()
	}
	for _, pace := range paces {
		l.rate = int(pace.publisher)
		readers := newMeter()
		readers.Pause()
		reader := func(ctx context.Context) {
			for ctx.Err() == nil {
				if err := readStream(ctx, l, readers, url, n, pace.readers/streamReaders); err != nil && ctx.Err() == nil {
					m.Fail(err)
					return
				}
			}
		}
		stop := drive(t, append(slices.Repeat([]func(context.Context){reader}, streamReaders), func(ctx context.Context) {
			libProduce(ctx, l, m, url, queues)
		})...)
		var published, took [2]float64 // with readers, and without
		for range max(lasts/(2*spell), 1) {
			for i, turn := range []func(){readers.Resume, readers.Pause} {
				confirmed, begin := m.Confirmed.Load(), time.Now()
				turn()
				must(t, m.hold(2*spell))
				published[i] += float64(m.Confirmed.Load() - confirmed)
				took[i] += time.Since(begin).Seconds()
			}
		}
		read = float64(readers.Consumed.Load()) / took[0]
		t.Logf("at %.0f: %d readers get %.0f messages/s; the publisher makes %.0f/s beside them, %.0f/s alone",
			pace, streamReaders, read, published[0]/took[0], published[1]/took[1])
		look()
		stop()
	}
	return read
}

// drive runs clients until stop is called.
func drive(t *testing.T, clients ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, f := range clients {
		wg.Go(func() { f(ctx) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// readStream reads the first n messages of the load's stream at rate messages per second, or at
// full speed if rate is 0.
func readStream(ctx context.Context, l load, m *meter, url string, n int64, rate float64) error {
	conn, err := rawclient.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	err = conn.ConsumeWith(l.queue(0), l.prefetch, rawclient.Table{"x-stream-offset": "first"})
	var due time.Time
	for i := 1; int64(i) <= n && err == nil; i++ {
		var d rawclient.Delivery
		if d, err = conn.Next(); err == nil && i%l.ackEvery == 0 {
			m.Consumed.Add(int64(l.ackEvery))
			conn.Ack(d.Tag, true)
			m.Await(ctx, func() { due = time.Time{} })
		}
		if rate > 0 && i%l.prefetch == 0 {
			due = cmp.Or(due, time.Now()).Add(time.Duration(float64(l.prefetch) / rate * float64(time.Second)))
			loadgen.Wait(ctx, time.Until(due))
		}
		if err == nil && !conn.Pending() {
			err = conn.Flush()
		}
	}
	return err
}
