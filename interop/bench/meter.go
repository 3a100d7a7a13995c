package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// meter gathers what the drivers do, while it is on.
type meter struct {
	on                             atomic.Bool
	published, confirmed, consumed atomic.Int64
	failed                         chan error
	consuming                      sync.WaitGroup                // until all consumers are there
	resting                        atomic.Pointer[chan struct{}] // producers wait until it is closed; nil while they work
	rested                         atomic.Int64                  // producers that do
	interval                       atomic.Int64                  // nanoseconds between a producer's publishes, in the place of the load's rate; 0 for that

	mu             sync.Mutex
	confirms, e2es []time.Duration // samples
}

func newMeter() *meter { return &meter{failed: make(chan error, 1)} }

// fail keeps the first error.
func (m *meter) fail(err error) {
	select {
	case m.failed <- err:
	default:
	}
}

// rest has producers wait until resume is called.
func (m *meter) rest() { m.resting.Store(new(make(chan struct{}))) }

func (m *meter) resume() { close(*m.resting.Swap(nil)) }

// await is called by a producer ahead of each publish; idle is called first if it must wait.
func (m *meter) await(ctx context.Context, idle func()) {
	if over := m.resting.Load(); over != nil {
		idle()
		m.rested.Add(1)
		defer m.rested.Add(-1)
		select {
		case <-*over:
		case <-ctx.Done():
		}
	}
}

// sample adds a latency to m.confirms or m.e2es.
func (m *meter) sample(to *[]time.Duration, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	*to = append(*to, d)
}

// latencies are of the samples since the last call.
func (m *meter) latencies() (confirm, e2e percentiles) {
	m.mu.Lock()
	defer m.mu.Unlock()
	confirm, e2e = percentilesOf(m.confirms), percentilesOf(m.e2es)
	m.confirms, m.e2es = nil, nil
	return confirm, e2e
}

// between is the time from one publish of a producer to its next, 0 for as little as confirms allow.
func (m *meter) between(l load) time.Duration {
	if d := m.interval.Load(); d > 0 || l.rate == 0 {
		return time.Duration(d)
	}
	return time.Second / time.Duration(l.rate)
}

// percentiles are of latencies, in milliseconds; 0 without samples.
type percentiles struct {
	p50, p99, p999 float64
	samples        []time.Duration
}

func percentilesOf(ds []time.Duration) (x percentiles) {
	if len(ds) == 0 {
		return x
	}
	slices.Sort(ds)
	at := func(perMille int) float64 {
		return float64(ds[min(len(ds)*perMille/1000, len(ds)-1)].Microseconds()) / 1000
	}
	return percentiles{at(500), at(990), at(999), ds}
}

// confirmsOf are the latencies of all rounds together. A broker that stands still now and then does so in a few rounds only, which a
// median of the rounds would leave out.
func confirmsOf(rounds []figures) percentiles {
	var all []time.Duration
	for _, f := range rounds {
		all = append(all, f.confirm.samples...)
	}
	return percentilesOf(all)
}

func (x percentiles) String() string {
	return fmt.Sprintf("p50 %6.2f p99 %6.2f p99.9 %6.2f ms", x.p50, x.p99, x.p999)
}

// window bounds what is unconfirmed and remembers when each was sent.
type window struct {
	mu    sync.Mutex
	moved *sync.Cond
	size  uint64
	open  uint64 // publishes that are not confirmed
	ended bool
	sent  []atomic.Int64 // Unix nanoseconds by tag
}

func newWindow(size int) *window {
	w := &window{size: uint64(size), sent: make([]atomic.Int64, 2*size)}
	w.moved = sync.NewCond(&w.mu)
	return w
}

// enter waits for room; idle is called first if it must wait. False once the window has ended.
func (w *window) enter(idle func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.open >= w.size && !w.ended {
		w.mu.Unlock()
		idle()
		w.mu.Lock()
		if w.open >= w.size && !w.ended {
			w.moved.Wait()
		}
	}
	w.open++
	return !w.ended
}

func (w *window) leave(n uint64) {
	w.mu.Lock()
	w.open -= min(n, w.open)
	w.mu.Unlock()
	w.moved.Signal()
}

func (w *window) end() {
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	w.moved.Broadcast()
}

func (w *window) stamp(tag uint64, now time.Time) {
	w.sent[tag%uint64(len(w.sent))].Store(now.UnixNano())
}

func (w *window) since(tag uint64) time.Duration {
	return time.Duration(time.Now().UnixNano() - w.sent[tag%uint64(len(w.sent))].Load())
}

// wait waits for d or the end of ctx.
func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
