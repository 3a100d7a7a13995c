package bridge

import (
	"context"
	"log/slog"

	"github.com/understudy-mq/understudy/internal/panics"
)

// containment is shared by the goroutines of one run of a bridge, through their contexts.
type containment struct {
	log      *slog.Logger
	panicked context.Context // done after a panic, which is its cause
	abort    func(error)
}

type containmentKey struct{}

// runContained returns the result of run. A panic in run, or in a function that it passes to
// contain, cancels run's context, closes its sockets and becomes the result.
func runContained(ctx context.Context, log *slog.Logger, run func(context.Context) error) (err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	panicked, mark := context.WithCancelCause(context.Background())
	ctx = context.WithValue(ctx, containmentKey{}, &containment{log, panicked, func(err error) {
		mark(err)
		stop(err)
	}})
	contain(ctx, func() { err = run(ctx) })
	if panicked.Err() != nil {
		return context.Cause(panicked)
	}
	return err
}

// contain calls f, and ends the run of ctx if f panics. Outside a run, as in a Follower, the panic
// ends the command.
func contain(ctx context.Context, f func()) {
	c, inRun := ctx.Value(containmentKey{}).(*containment)
	if !inRun {
		f()
	} else if err := panics.Try(c.log, panics.Bridge, func() error {
		f()
		return nil
	}); err != nil {
		c.abort(err)
	}
}

// failOnPanic ends the connection when the run of ctx panics. The broker then takes back the
// unacknowledged messages, or keeps them for the next run.
func (s *socket) failOnPanic(ctx context.Context) {
	if c, inRun := ctx.Value(containmentKey{}).(*containment); inRun {
		select {
		case <-c.panicked.Done():
			s.fail(context.Cause(c.panicked))
		case <-s.gone:
		}
	}
}
