package loadgen

import (
	"sync"
	"sync/atomic"
	"time"
)

// Window limits a producer's unconfirmed publishes, and remembers when each was sent.
type Window struct {
	mu    sync.Mutex
	moved *sync.Cond
	size  uint64
	open  uint64 // unconfirmed publishes
	ended bool
	sent  []atomic.Int64 // stamps by tag
}

// NewWindow returns a window for size publishes.
func NewWindow(size int) *Window {
	w := &Window{size: uint64(size), sent: make([]atomic.Int64, 2*size)}
	w.moved = sync.NewCond(&w.mu)
	return w
}

// Enter waits until the producer may have another unconfirmed publish, and calls idle first if it
// must wait. It returns false once End has been called.
func (w *Window) Enter(idle func()) bool {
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

// Leave records that n publishes were confirmed, so that the producer may send n more.
func (w *Window) Leave(n uint64) {
	w.mu.Lock()
	w.open -= min(n, w.open)
	w.mu.Unlock()
	w.moved.Signal()
}

// End releases a waiting producer.
func (w *Window) End() {
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	w.moved.Broadcast()
}

// Sent records when a publish was sent.
func (w *Window) Sent(tag uint64, at time.Time) { w.sent[tag%uint64(len(w.sent))].Store(Stamp(at)) }

// Since returns the time since a publish was sent.
func (w *Window) Since(tag uint64) time.Duration { return Age(w.sent[tag%uint64(len(w.sent))].Load()) }

var epoch = time.Now()

// Stamp returns a time in Unix nanoseconds. It follows the monotonic clock, so that a step of the
// wall clock does not look like reordered messages.
func Stamp(t time.Time) int64 { return epoch.UnixNano() + int64(t.Sub(epoch)) }

// Age returns the time that has passed since a timestamp that Stamp returned.
func Age(stamp int64) time.Duration { return time.Duration(Stamp(time.Now()) - stamp) }
