package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/tools/amqpclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/loadgen"
)

// queueExpiry is the idle time after which the broker deletes the queues of a killed benchmark.
const queueExpiry = 10 * time.Minute

// Benchmark is one run of understudy bench.
type Benchmark struct {
	URL, QueueType   string
	Queues           int
	Warmup, Duration time.Duration
	Traffic          loadgen.Traffic
	Status           console.Reporter
}

// Run declares the queues, measures, passes the result to report, and deletes the queues. It
// returns a warning if some queues remain. Cancelling ctx ends the measurement early.
func (b *Benchmark) Run(ctx context.Context, report func(*Result) error) (warnings []string, err error) {
	err = amqpclient.WithChannel(b.URL, func(ch *amqp.Channel) error {
		names, err := b.declare(ch)
		if err == nil {
			var result *Result
			if result, err = b.measure(ctx, names); err == nil {
				err = report(result)
			}
		}
		warnings = b.remove(names)
		return err
	})
	return warnings, err
}

// declare declares queues with random names. It returns the names of the declared queues even if it
// fails.
func (b *Benchmark) declare(ch *amqp.Channel) (names []string, err error) {
	defer b.Status.Start(func() string { return "declaring " + console.Counted(b.Queues, "queue") })()
	prefix := "understudy-bench-" + strings.ToLower(rand.Text()[:8])
	for i := range b.Queues {
		name := fmt.Sprint(prefix, "-", i+1)
		arguments := amqp.Table{"x-queue-type": b.QueueType, "x-expires": queueExpiry.Milliseconds()}
		if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
			return names, fmt.Errorf("declare queue %s: %w", name, err)
		}
		names = append(names, name)
	}
	return names, nil
}

// remove deletes the queues on a new connection, and returns a warning if some remain.
func (b *Benchmark) remove(names []string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	defer b.Status.Start(func() string { return "deleting " + console.Counted(len(names), "queue") })()
	err := amqpclient.WithChannel(b.URL, func(ch *amqp.Channel) error {
		for _, name := range names {
			if _, err := ch.QueueDelete(name, false, false, false); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return []string{fmt.Sprintf("the queues were not all deleted, and will expire in %v: %v", queueExpiry, err)}
	}
	return nil
}

// measure loads the queues, and measures after the warm-up. An interrupt ends the measurement
// early.
func (b *Benchmark) measure(interrupted context.Context, queues []string) (*Result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	m := loadgen.NewMeter()
	m.Consuming.Add(len(queues))
	for _, queue := range queues {
		clients.Go(func() { b.Traffic.Consume(ctx, m, b.URL, []string{queue}) })
	}
	m.Consuming.Wait()
	for _, queue := range queues {
		clients.Go(func() { b.Traffic.Produce(ctx, m, b.URL, []string{queue}) })
	}
	if _, err := b.watch(interrupted, m, "warming up", b.Warmup); err != nil {
		return nil, err
	}
	if interrupted.Err() != nil {
		return nil, errors.New("interrupted before the measurement began")
	}
	m.Sampling.Store(true)
	span, err := b.watch(interrupted, m, "measuring", b.Duration)
	if err != nil {
		return nil, err
	}
	return b.result(span, m)
}

// period holds the benchmark's measurements over one time interval.
type period struct {
	took                 time.Duration
	confirmed, consumed  int64
	confirms, deliveries loadgen.Histogram
}

// watch measures for a duration and shows progress. It returns early on an error or an interrupt.
func (b *Benchmark) watch(ctx context.Context, m *loadgen.Meter, phase string, duration time.Duration) (*period, error) {
	s, began := &period{}, time.Now()
	confirmed := m.Confirmed.Load()
	consumed := m.Consumed.Load()
	if b.Status.Terminal {
		defer fmt.Fprint(b.Status.Out, "\r\x1b[K")
	}
	for s.took < duration && ctx.Err() == nil {
		select {
		case err := <-m.Failed():
			return nil, err
		case <-ctx.Done():
		case <-time.After(min(time.Second, duration-s.took)):
		}
		took := time.Since(began)
		nowConfirmed := m.Confirmed.Load() - confirmed
		nowConsumed := m.Consumed.Load() - consumed
		line := fmt.Sprintf("%s, %v of %v: %.0f confirmed/s, %.0f consumed/s", phase, took.Round(time.Second), duration,
			perSecond(nowConfirmed-s.confirmed, took-s.took), perSecond(nowConsumed-s.consumed, took-s.took))
		if b.Status.Terminal {
			fmt.Fprintf(b.Status.Out, "\r%s\x1b[K", line)
		} else if b.Status.Out != nil {
			fmt.Fprintln(b.Status.Out, line)
		}
		s.took = took
		s.confirmed = nowConfirmed
		s.consumed = nowConsumed
		confirms, deliveries := m.Samples()
		s.confirms.Add(confirms)
		s.deliveries.Add(deliveries)
	}
	return s, nil
}

func perSecond(count int64, in time.Duration) float64 {
	return math.Round(10*float64(count)/in.Seconds()) / 10
}

// Result is the output of understudy bench.
type Result struct {
	Queues             int      `json:"queues"`
	SizeBytes          int      `json:"size_bytes"`
	Seconds            float64  `json:"seconds"`
	Confirmed          int64    `json:"confirmed"`
	Consumed           int64    `json:"consumed"`
	ConfirmedPerSecond float64  `json:"confirmed_per_second"`
	ConsumedPerSecond  float64  `json:"consumed_per_second"`
	Backlog            int64    `json:"backlog"` // confirmed but not consumed at the end
	Confirm            *Latency `json:"confirm_latency_ms"`
	Delivery           *Latency `json:"delivery_latency_ms"`
	Notes              []string `json:"notes"`
}

// Latency holds percentiles of a latency, in milliseconds.
type Latency struct {
	Samples int64   `json:"samples"`
	P50     float64 `json:"p50"`
	P90     float64 `json:"p90"`
	P99     float64 `json:"p99"`
	P999    float64 `json:"p99_9"`
	Max     float64 `json:"max"`
}

// latencyOf returns the percentiles of a histogram, or nil if it has no samples.
func latencyOf(h *loadgen.Histogram) *Latency {
	if h.Count() == 0 {
		return nil
	}
	at := func(q float64) float64 { return float64(h.Quantile(q).Microseconds()) / 1000 }
	return &Latency{h.Count(), at(0.5), at(0.9), at(0.99), at(0.999), at(1)}
}

func (b *Benchmark) result(s *period, m *loadgen.Meter) (*Result, error) {
	if s.confirmed == 0 {
		return nil, fmt.Errorf("no message was confirmed in %v: check the broker for alarms and problems, or give a longer --duration",
			s.took.Round(time.Millisecond))
	}
	r := &Result{
		Queues: b.Queues, SizeBytes: b.Traffic.Bytes, Seconds: s.took.Round(time.Millisecond).Seconds(),
		Confirmed: s.confirmed, Consumed: s.consumed, Backlog: max(m.Confirmed.Load()-m.Consumed.Load(), 0),
		ConfirmedPerSecond: perSecond(s.confirmed, s.took), ConsumedPerSecond: perSecond(s.consumed, s.took),
		Confirm: latencyOf(&s.confirms), Delivery: latencyOf(&s.deliveries), Notes: []string{},
	}
	offered := float64(b.Traffic.Rate * b.Queues)
	if float64(s.confirmed+int64(b.Queues)) < 0.95*offered*s.took.Seconds() {
		r.Notes = append(r.Notes,
			fmt.Sprintf("The offered %.0f messages/s were not reached, so the latencies include a growing wait.", offered))
	}
	if r.Backlog > 2*int64(b.Queues*b.Traffic.Prefetch) {
		r.Notes = append(r.Notes,
			fmt.Sprintf("The consumers fell %d messages behind; delivery latency includes the wait in the queue.", r.Backlog))
	}
	if s.took < b.Duration {
		r.Notes = append(r.Notes, "The measurement was interrupted.")
	}
	return r, nil
}
