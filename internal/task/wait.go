package task

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Sleep waits until d has passed or ctx ends, and reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool { return Signal(nil).Sleep(ctx, d) }

// Signal wakes one goroutine. A wake-up is kept until that goroutine receives it.
type Signal chan struct{}

// NewSignal returns a Signal without a pending wake-up.
func NewSignal() Signal { return make(Signal, 1) }

// Wake sends a wake-up unless one is pending. It never blocks.
func (s Signal) Wake() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Sleep waits until the time has passed, the signal is woken or ctx ends, and reports whether ctx
// is still live.
func (s Signal) Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Changes tells any number of tasks that some state has changed. The zero value is ready for use.
type Changes struct{ waiting atomic.Pointer[chan struct{}] }

// Notify reports a change. While no task waits, it costs one atomic load.
func (c *Changes) Notify() {
	if waiting := c.waiting.Load(); waiting != nil && c.waiting.CompareAndSwap(waiting, nil) {
		close(*waiting)
	}
}

// next returns a channel that the next Notify closes.
func (c *Changes) next() <-chan struct{} {
	for {
		if waiting := c.waiting.Load(); waiting != nil {
			return *waiting
		}
		c.waiting.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

type originKey struct{}

// WithOrigin returns a context that carries the time from which periodic timers count their
// intervals (see UntilTick), so that they expire together.
func WithOrigin(ctx context.Context, origin time.Time) context.Context {
	return context.WithValue(ctx, originKey{}, func() time.Time { return origin })
}

// UntilTick returns the time until the next multiple of interval, counted from the start time that
// WithOrigin stored in ctx. The context of every Task has one. Without one, the result is interval.
func UntilTick(ctx context.Context, interval time.Duration) time.Duration {
	origin, known := ctx.Value(originKey{}).(func() time.Time)
	if !known || origin().IsZero() || interval <= 0 {
		return interval
	}
	return interval - time.Since(origin())%interval
}

// Tick sleeps until the next multiple of interval (see UntilTick), and reports whether ctx is still
// live.
func Tick(ctx context.Context, interval time.Duration) bool {
	return Sleep(ctx, UntilTick(ctx, interval))
}

// Each calls f for all items concurrently, and waits. A panic ends only its own call.
func Each[T any](log *slog.Logger, scope panics.Scope, items []T, f func(i int, item T)) {
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() {
			defer panics.Recover(log, scope, nil)
			f(i, item)
		})
	}
	all.Wait()
}
