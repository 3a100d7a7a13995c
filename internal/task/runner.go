package task

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

const (
	// defaultFallback is the time after which a task that waits for a state change runs anyway.
	defaultFallback = 30 * time.Second
	// The pause after a failure doubles from the task's Interval to slowestRetry. After a panic it
	// doubles from slowestRetry to slowestRestart, because each panic logs a stack.
	slowestRetry   = time.Second
	slowestRestart = time.Minute
	// failingAfter is how long all steps of a task must fail before Failing reports the task.
	failingAfter = time.Minute
)

// Runner runs the tasks of one node.
type Runner struct {
	log      *slog.Logger
	fallback time.Duration
	origin   atomic.Pointer[time.Time]
	ctx      context.Context
	cancel   context.CancelFunc
	failures sync.Map // Failure by *Task

	starting sync.Mutex // excludes Stop from Start
	running  sync.WaitGroup
}

// Failure describes a task whose latest steps have all failed.
type Failure struct {
	Name  string
	Err   error // from the latest step
	Since time.Time

	until time.Time // when a task that has not failed again counts as recovered
}

// NewRunner returns a Runner. A task that waits for a change also takes a step after the fallback
// time, which is 30 seconds if zero.
func NewRunner(log *slog.Logger, fallback time.Duration) *Runner {
	r := &Runner{log: log, fallback: cmp.Or(fallback, defaultFallback)}
	r.SetOrigin(time.Now())
	r.ctx, r.cancel = context.WithCancel(context.WithValue(context.Background(), originKey{}, r.Origin))
	return r
}

// Origin returns the time from which the tasks' intervals are counted.
func (r *Runner) Origin() time.Time { return *r.origin.Load() }

// SetOrigin makes the tasks' timers expire together with a ticker that was started at origin.
func (r *Runner) SetOrigin(origin time.Time) { r.origin.Store(&origin) }

// Context returns the context of the tasks, which Stop cancels.
func (r *Runner) Context() context.Context { return r.ctx }

// Start starts tasks. After Stop it does nothing.
func (r *Runner) Start(tasks ...Task) {
	r.starting.Lock()
	defer r.starting.Unlock()
	if r.ctx.Err() == nil {
		for _, t := range tasks {
			r.running.Go(func() { r.run(t) })
		}
	}
}

// Stop cancels all tasks and waits for them. It can be called again.
func (r *Runner) Stop() {
	r.starting.Lock()
	r.cancel()
	r.starting.Unlock()
	r.running.Wait()
}

// Failing returns the tasks that have been failing for a minute, in no particular order.
func (r *Runner) Failing() (list []Failure) {
	for _, value := range r.failures.Range {
		if f := value.(Failure); time.Now().Before(f.until) {
			list = append(list, f)
		}
	}
	return list
}

func (r *Runner) run(t Task) {
	defer r.failures.Delete(&t)
	if t.Close != nil {
		defer t.Close()
	}
	var failure Failure
	first := cmp.Or(t.Interval, slowestRetry)
	retries := Doubling(first, max(first, slowestRetry))
	restarts := Doubling(slowestRetry, slowestRestart)
	for {
		var changed <-chan struct{}
		if t.On != nil {
			changed = t.On.next() // before the step, so that no change is missed
		}
		err := panics.Try(r.log, cmp.Or(t.Scope, panics.Task), func() error { return t.Step(r.ctx) })
		if err == ErrDone || r.ctx.Err() != nil {
			return
		}
		if after, due := err.(After); err == nil || due {
			failure = Failure{}
			retries.Reset()
			restarts.Reset()
			r.failures.Delete(&t)
			if due || t.On == nil {
				r.wait(&t, changed, cmp.Or(time.Duration(after), t.Interval))
			} else {
				r.wait(&t, changed, r.fallback)
			}
		} else {
			pauses := retries
			if _, panicked := err.(*panics.Error); panicked {
				pauses = restarts
			}
			r.noteFailure(&t, &failure, err)
			Sleep(r.ctx, pauses.NextBackOff())
		}
		if r.ctx.Err() != nil {
			return
		}
	}
}

// wait blocks until a task should run again: when it is woken, at the next multiple of limit, or
// after a state change once the task's current interval is over.
func (r *Runner) wait(t *Task, changed <-chan struct{}, limit time.Duration) {
	earliest := time.Now().Add(min(UntilTick(r.ctx, t.Interval), UntilTick(r.ctx, limit)))
	timer := time.NewTimer(UntilTick(r.ctx, limit))
	defer timer.Stop()
	select {
	case <-changed:
		t.Wake.Sleep(r.ctx, time.Until(earliest))
	case <-timer.C:
	case <-t.Wake:
	case <-r.ctx.Done():
	}
}

// noteFailure adds an error to a task's consecutive failures.
func (r *Runner) noteFailure(t *Task, f *Failure, err error) {
	now := time.Now()
	if now.After(f.until) { // a task of Once has no successful step that would end the series
		*f = Failure{Name: t.Name, Since: now}
		r.failures.Delete(t)
	}
	f.Err = err
	f.until = now.Add(t.Interval + 2*slowestRestart)
	if t.Name == "" { // Restart has logged the panic
		return
	}
	level := slog.LevelDebug
	if now.Sub(f.Since) >= failingAfter {
		if _, known := r.failures.Swap(t, *f); !known {
			level = slog.LevelWarn
		}
	}
	r.log.Log(r.ctx, level, "a background task has failed, and is retried", "task", t.Name, "since", f.Since, "error", err)
}
