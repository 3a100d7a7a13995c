package loadgen

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// Meter collects the counts and latencies of producers and consumers, and can pause the producers.
type Meter struct {
	Sampling                       atomic.Bool // latencies are collected only while it is set
	Published, Confirmed, Consumed atomic.Int64
	Consuming                      sync.WaitGroup // each consumer calls Done once it has subscribed
	Paused                         atomic.Int64   // producers that wait for Resume
	Interval                       atomic.Int64   // nanoseconds between publishes; 0 for the Traffic's rate

	failed chan error
	pause  atomic.Pointer[chan struct{}] // closed by Resume; nil while producers work

	mu                   sync.Mutex
	confirms, deliveries []time.Duration
}

// NewMeter returns a meter that is not sampling yet.
func NewMeter() *Meter { return &Meter{failed: make(chan error, 1)} }

// Fail records an error. Only the first is kept.
func (m *Meter) Fail(err error) {
	select {
	case m.failed <- err:
	default:
	}
}

// Failed delivers the recorded error.
func (m *Meter) Failed() <-chan error { return m.failed }

// Pause makes producers wait until Resume.
func (m *Meter) Pause() { m.pause.Store(new(make(chan struct{}))) }

// Resume ends a Pause.
func (m *Meter) Resume() { close(*m.pause.Swap(nil)) }

// Await blocks while the producers are paused. A producer calls it before each publish. It calls
// idle first if it must wait.
func (m *Meter) Await(ctx context.Context, idle func()) {
	if over := m.pause.Load(); over != nil {
		idle()
		m.Paused.Add(1)
		defer m.Paused.Add(-1)
		select {
		case <-*over:
		case <-ctx.Done():
		}
	}
}

// SampleConfirm records the time from a publish to its confirm.
func (m *Meter) SampleConfirm(d time.Duration) { m.sample(&m.confirms, d) }

// SampleDelivery records the time from a publish to its delivery.
func (m *Meter) SampleDelivery(d time.Duration) { m.sample(&m.deliveries, d) }

func (m *Meter) sample(to *[]time.Duration, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*to = append(*to, d)
}

// Samples returns the latencies that were recorded since the last call.
func (m *Meter) Samples() (confirms, deliveries []time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	confirms = m.confirms
	deliveries = m.deliveries
	m.confirms = nil
	m.deliveries = nil
	return confirms, deliveries
}

// Wait waits for d or the end of ctx.
func Wait(ctx context.Context, d time.Duration) { task.Sleep(ctx, d) }
