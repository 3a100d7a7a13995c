package task

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Task is a named piece of background work. Its first step runs at once.
type Task struct {
	// Name appears in the log and in the status.
	Name string
	// Step does the work. Besides nil and failures, it may return Again, After or ErrDone.
	Step func(context.Context) error
	// Interval is the time between steps.
	Interval time.Duration
	// On, if set, suspends the task after a step that returns nil, until a change. Interval then
	// limits the rate of steps while changes keep coming.
	On *Changes
	// Wake, if set, starts the next step at once.
	Wake Signal
	// Close, if set, is called after the last step.
	Close func()
	// Scope labels the task's panics. The default is panics.Task.
	Scope panics.Scope
}

// After is the result of a step that wants the next step within that time, even without a change.
// It is not a failure.
type After time.Duration

// Error implements error.
func (a After) Error() string { return "another step is due" }

// Again is After with the task's Interval.
const Again = After(0)

// AgainIf returns Again if pending is true, and otherwise nil.
func AgainIf(pending bool) error {
	if pending {
		return Again
	}
	return nil
}

// ErrDone is the result of a task's last step.
var ErrDone = errors.New("the task is done")

// Every returns a Task that calls step at each interval.
func Every(name string, interval time.Duration, step func(context.Context)) Task {
	return Task{Name: name, Interval: interval, Step: func(ctx context.Context) error {
		step(ctx)
		return nil
	}}
}

// Once returns a Task that ends when run returns. After a panic it calls run again with a new
// context, so that the goroutines of the failed call end.
func Once(name string, scope panics.Scope, run func(context.Context)) Task {
	return Task{Name: name, Scope: scope, Step: func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		run(ctx)
		return ErrDone
	}}
}

// Restart is Once in the caller's goroutine, for work that has no Runner.
func Restart(ctx context.Context, log *slog.Logger, scope panics.Scope, run func(context.Context)) {
	(&Runner{log: log, ctx: ctx}).run(Once("", scope, run))
}

// Workers runs a goroutine for each key of a changing set. The zero value has no goroutines.
type Workers[K comparable] struct {
	running map[K]context.CancelFunc
	all     sync.WaitGroup
}

// Set cancels the goroutines whose keys are not listed, and calls run for each new key, as Restart
// does. The keys must be distinct.
func (w *Workers[K]) Set(ctx context.Context, log *slog.Logger, keys []K, run func(context.Context, K)) {
	next := make(map[K]context.CancelFunc, len(keys))
	for _, key := range keys {
		next[key] = w.running[key]
		delete(w.running, key)
	}
	for _, cancel := range w.running {
		cancel()
	}
	w.running = next
	for _, key := range keys {
		if next[key] == nil {
			own, cancel := context.WithCancel(ctx)
			next[key] = cancel
			w.all.Go(func() { Restart(own, log, panics.Task, func(ctx context.Context) { run(ctx, key) }) })
		}
	}
}

// Wait waits until all goroutines have returned.
func (w *Workers[K]) Wait() { w.all.Wait() }
