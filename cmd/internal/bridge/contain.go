package bridge

import (
	"context"
	"log/slog"

	"github.com/understudy-mq/understudy/internal/panics"
)

// containment lets a panic in any goroutine of a bridge stop only that bridge. The goroutines share
// it through their contexts.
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

// contain calls f. If f panics, it stops the bridge that ctx belongs to. If ctx belongs to no
// bridge, as in `migrate follow`, the panic ends the process.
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

// failOnPanic closes the connection if the bridge that ctx belongs to panics. The broker then
// requeues the unacknowledged messages, or keeps them until the bridge reconnects.
func (s *socket) failOnPanic(ctx context.Context) {
	if c, inRun := ctx.Value(containmentKey{}).(*containment); inRun {
		select {
		case <-c.panicked.Done():
			s.fail(context.Cause(c.panicked))
		case <-s.gone:
		}
	}
}
