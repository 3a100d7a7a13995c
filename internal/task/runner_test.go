package task

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestATaskIsRestartedWithGrowingPauses(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var runs []context.Context
		start := time.Now()
		Restart(t.Context(), nil, panics.Task, func(ctx context.Context) {
			if len(runs) > 0 && runs[len(runs)-1].Err() == nil {
				t.Error("the context of the failed run is still alive")
			}
			if runs = append(runs, ctx); len(runs) < 4 {
				panic("again")
			}
		})
		if len(runs) != 4 || time.Since(start) != 7*time.Second {
			t.Errorf("%d runs in %v", len(runs), time.Since(start))
		}
	})
}

// start runs a task in a Runner whose fallback is an hour. It returns the times of the steps since
// the previous call, after sleeping for d.
func start(t *testing.T, task Task) (r *Runner, stepsIn func(d time.Duration) string) {
	r = NewRunner(slog.New(slog.DiscardHandler), time.Hour)
	t.Cleanup(r.Stop)
	steps := make(chan time.Duration, 1000)
	step := task.Step
	task.Step = func(ctx context.Context) error {
		steps <- time.Since(r.Origin())
		return step(ctx)
	}
	r.Start(task)
	return r, func(d time.Duration) string {
		time.Sleep(d)
		synctest.Wait()
		var list []time.Duration
		for len(steps) > 0 {
			list = append(list, <-steps)
		}
		return fmt.Sprint(list)
	}
}

func expect(t *testing.T, situation, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %s, want %s", situation, got, want)
	}
}

func TestATaskStepsOnlyAfterChangesAndAtMostOnceInAnInterval(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var changes Changes
		wake := NewSignal()
		_, stepsIn := start(t, Task{Interval: time.Second, On: &changes, Wake: wake, Step: func(context.Context) error { return nil }})
		expect(t, "idle", stepsIn(10500*time.Millisecond), "[0s]")
		changes.Notify()
		expect(t, "the first change", stepsIn(0), "[10.5s]")
		changes.Notify()
		changes.Notify()
		expect(t, "more changes", stepsIn(700*time.Millisecond), "[11s]")
		wake.Wake()
		expect(t, "a wake-up and the fallback", stepsIn(time.Hour), "[11.2s 1h0m0s]")
	})
}

func TestAChangeDuringAStepAndTheStepsResultCauseFurtherSteps(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var changes Changes
		results := []error{nil, Again, After(5 * time.Second), ErrDone}
		_, stepsIn := start(t, Task{Interval: time.Second, On: &changes, Step: func(context.Context) error {
			result := results[0]
			results = results[1:]
			if result == nil {
				changes.Notify()
			}
			time.Sleep(time.Millisecond) // the duration of a step does not shift the later ones
			return result
		}})
		expect(t, "steps", stepsIn(2*time.Hour), "[0s 1s 2s 5s]")
	})
}

func TestATaskIsReportedWhileItKeepsFailing(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		repaired := time.Now().Add(2 * time.Minute)
		r, stepsIn := start(t, Task{Name: "copy", Interval: 300 * time.Millisecond, On: new(Changes), Step: func(context.Context) error {
			if time.Now().Before(repaired) {
				return io.EOF
			}
			return nil
		}})
		expect(t, "retries", stepsIn(3*time.Second), "[0s 300ms 900ms 1.9s 2.9s]")
		expect(t, "reported early", fmt.Sprint(r.Failing()), "[]")
		stepsIn(time.Minute)
		if f := r.Failing(); len(f) != 1 || f[0].Name != "copy" || f[0].Err != io.EOF {
			t.Errorf("failing: %v", f)
		}
		stepsIn(time.Minute)
		expect(t, "reported after the repair", fmt.Sprint(r.Failing()), "[]")
	})
}

func TestWorkersFollowTheirKeysAndStopWaitsForThem(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var workers Workers[int64]
		var started, running atomic.Int64
		sets := [][]int64{{1, 10}, {10, 100}}
		r, stepsIn := start(t, Task{Interval: time.Minute, Close: workers.Wait, Step: func(ctx context.Context) error {
			workers.Set(ctx, nil, sets[0], func(ctx context.Context, key int64) {
				started.Add(key)
				running.Add(key)
				<-ctx.Done()
				time.Sleep(time.Second)
				running.Add(-key)
			})
			sets = sets[1:]
			return nil
		}})
		stepsIn(90 * time.Second)
		expect(t, "sums of the started and running keys", fmt.Sprint(started.Load(), running.Load()), "111 110")
		r.Stop()
		expect(t, "running after Stop", fmt.Sprint(running.Load()), "0")
	})
}
