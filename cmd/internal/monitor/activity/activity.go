package activity

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

type observerKey struct{}

// Observe returns a context through which slow work reports its progress to observer, which must
// not block.
func Observe(ctx context.Context, observer func(step string)) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}

// Note reports that a step has advanced. The step is a phrase such as "rewinding".
func Note(ctx context.Context, step string) {
	if observer, ok := ctx.Value(observerKey{}).(func(string)); ok {
		observer(step)
	}
}

// Writer returns a writer that discards its input, and reports each write as progress.
func Writer(ctx context.Context, step string) io.Writer {
	return writer(func() { Note(ctx, step) })
}

type writer func()

func (w writer) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

// WithStallTimeout returns a context that ends once no progress has been noted on it for a time. Its
// cause then says so. The caller must call cancel.
func WithStallTimeout(ctx context.Context, timeout time.Duration) (_ context.Context, cancel func()) {
	ctx, stop := context.WithCancelCause(ctx)
	stalled := fmt.Errorf("no progress for %v", timeout)
	timer := time.AfterFunc(timeout, func() { stop(stalled) })
	return Observe(ctx, func(string) { timer.Reset(timeout) }), func() {
		timer.Stop()
		stop(nil)
	}
}

// Sample is Observe for an observer that is called at most once in each interval, and not in the first.
func Sample(ctx context.Context, interval time.Duration, observer func()) context.Context {
	var last atomic.Pointer[time.Time]
	last.Store(new(time.Now()))
	return Observe(ctx, func(string) {
		if at := last.Load(); time.Since(*at) >= interval && last.CompareAndSwap(at, new(time.Now())) {
			observer()
		}
	})
}
