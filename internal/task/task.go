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
	// Step does one round of the work. Besides nil or a failure, it may return Again or After to be
	// called again soon, or ErrDone to end the task.
	Step func(context.Context) error
	// Interval is the time between steps.
	Interval time.Duration
	// On, if set, signals changes of the state that the task reads. After Step returns nil, the task
	// sleeps until such a change. Interval then limits the rate of calls while changes keep coming.
	On *Changes
	// Wake, if set, starts the next step at once.
	Wake Signal
	// Close, if set, is called after the last step.
	Close func()
	// Scope labels the task's panics. The default is panics.Task.
	Scope panics.Scope
}

// After is returned by a task's Step function to be called again within that time, even if no state
// changes. It is not a failure.
type After time.Duration

// Error implements error.
func (a After) Error() string { return "another step is due" }

// Again is returned by a task's Step function to be called again within the task's Interval, even
// if no state changes.
const Again = After(0)

// AgainIf returns Again, which makes a task run again after its interval, if work is pending, and
// otherwise nil.
func AgainIf(pending bool) error {
	if pending {
		return Again
	}
	return nil
}

// ErrDone is returned by a task's Step function to end the task.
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

// Restart calls run in the caller's goroutine, and calls it again after each panic. It is for work
// that has no Runner.
func Restart(ctx context.Context, log *slog.Logger, scope panics.Scope, run func(context.Context)) {
	(&Runner{log: log, ctx: ctx}).run(Once("", scope, run))
}

// Workers runs a goroutine for each key of a changing set. The zero value has no goroutines.
type Workers[K comparable] struct {
	running map[K]context.CancelFunc
	all     sync.WaitGroup
}

// Set cancels the goroutines whose keys are not listed, and starts run for each new key. run is
// restarted after a panic. The keys must be distinct.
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
