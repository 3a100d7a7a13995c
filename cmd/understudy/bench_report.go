package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
)

// benchSpan holds the measurements of a period.
type benchSpan struct {
	took                 time.Duration
	confirmed, consumed  int64
	confirms, deliveries loadgen.Histogram
}

// watch measures for a duration and shows progress. It returns early on an error or an interrupt.
func (b *benchmark) watch(ctx context.Context, m *loadgen.Meter, phase string, duration time.Duration) (*benchSpan, error) {
	s, began := &benchSpan{}, time.Now()
	confirmed := m.Confirmed.Load()
	consumed := m.Consumed.Load()
	if b.status.terminal {
		defer fmt.Fprint(b.status.out, "\r\x1b[K")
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
		if b.status.terminal {
			fmt.Fprintf(b.status.out, "\r%s\x1b[K", line)
		} else if b.status.out != nil {
			fmt.Fprintln(b.status.out, line)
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

// benchResult is the output of understudy bench.
type benchResult struct {
	Queues             int           `json:"queues"`
	SizeBytes          int           `json:"size_bytes"`
	Seconds            float64       `json:"seconds"`
	Confirmed          int64         `json:"confirmed"`
	Consumed           int64         `json:"consumed"`
	ConfirmedPerSecond float64       `json:"confirmed_per_second"`
	ConsumedPerSecond  float64       `json:"consumed_per_second"`
	Backlog            int64         `json:"backlog"` // confirmed but not consumed at the end
	Confirm            *benchLatency `json:"confirm_latency_ms"`
	Delivery           *benchLatency `json:"delivery_latency_ms"`
	Notes              []string      `json:"notes"`
}

type benchLatency struct {
	Samples int64   `json:"samples"`
	P50     float64 `json:"p50"`
	P90     float64 `json:"p90"`
	P99     float64 `json:"p99"`
	P999    float64 `json:"p99_9"`
	Max     float64 `json:"max"`
}

// latencyOf returns nil without samples.
func latencyOf(h *loadgen.Histogram) *benchLatency {
	if h.Count() == 0 {
		return nil
	}
	at := func(q float64) float64 { return float64(h.Quantile(q).Microseconds()) / 1000 }
	return &benchLatency{h.Count(), at(0.5), at(0.9), at(0.99), at(0.999), at(1)}
}

func (b *benchmark) result(s *benchSpan, m *loadgen.Meter) (*benchResult, error) {
	if s.confirmed == 0 {
		return nil, fmt.Errorf("no message was confirmed in %v: check the broker for alarms and problems, or give a longer --duration",
			s.took.Round(time.Millisecond))
	}
	r := &benchResult{
		Queues: b.queues, SizeBytes: b.traffic.Bytes, Seconds: s.took.Round(time.Millisecond).Seconds(),
		Confirmed: s.confirmed, Consumed: s.consumed, Backlog: max(m.Confirmed.Load()-m.Consumed.Load(), 0),
		ConfirmedPerSecond: perSecond(s.confirmed, s.took), ConsumedPerSecond: perSecond(s.consumed, s.took),
		Confirm: latencyOf(&s.confirms), Delivery: latencyOf(&s.deliveries), Notes: []string{},
	}
	offered := float64(b.traffic.Rate * b.queues)
	if float64(s.confirmed+int64(b.queues)) < 0.95*offered*s.took.Seconds() {
		r.Notes = append(r.Notes,
			fmt.Sprintf("The offered %.0f messages/s were not reached, so the latencies include a growing wait.", offered))
	}
	if r.Backlog > 2*int64(b.queues*b.traffic.Prefetch) {
		r.Notes = append(r.Notes,
			fmt.Sprintf("The consumers fell %d messages behind; delivery latency includes the wait in the queue.", r.Backlog))
	}
	if s.took < b.duration {
		r.Notes = append(r.Notes, "The measurement was interrupted.")
	}
	return r, nil
}

func (r *benchResult) print(out io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	fmt.Fprintf(out, "%s, messages of %s, measured for %.1f s\n\n", counted(r.Queues, "queue"), inBytes(int64(r.SizeBytes)), r.Seconds)
	row := func(name string, rate float64, l *benchLatency) []any {
		cells := []any{name, fmt.Sprintf("%.0f", rate)}
		if l == nil {
			return append(cells, "-", "-", "-", "-", "-")
		}
		for _, ms := range []float64{l.P50, l.P90, l.P99, l.P999, l.Max} {
			cells = append(cells, fmt.Sprintf("%.2f ms", ms))
		}
		return cells
	}
	err := table(out, []string{"STAGE", "MESSAGES/S", "P50", "P90", "P99", "P99.9", "MAX"},
		[][]any{row("confirmed", r.ConfirmedPerSecond, r.Confirm), row("delivered", r.ConsumedPerSecond, r.Delivery)})
	for _, note := range r.Notes {
		fmt.Fprintln(out, "\n"+note)
	}
	return err
}
