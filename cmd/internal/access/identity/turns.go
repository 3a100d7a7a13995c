package identity

import (
	"context"
	"errors"
	"runtime"
)

// ErrBusy is the cause of an Unavailable login whose token waited too long to be checked.
var ErrBusy = errors.New("too many tokens are waiting to be checked")

// largeTokenBytes is the size from which a token waits for its check in a separate queue, so that
// it does not delay small tokens.
const largeTokenBytes = 4 << 10

// turns limits the tokens that are checked at once. Go's scheduler has no priorities: if thousands
// of connections checked their tokens together, every other goroutine would wait behind them all.
// Large tokens have turns of their own, so that ordinary ones do not wait for them.
type turns struct{ ordinary, large turnQueue }

// turnQueue is a semaphore, with one element for each token check that is running.
type turnQueue chan struct{}

func newTurns() turns {
	n := max(1, runtime.GOMAXPROCS(0)/2)
	return turns{make(turnQueue, n), make(turnQueue, n)}
}

// turn is one login's slot in the semaphore that limits concurrent token checks. It belongs to one
// goroutine.
type turn struct {
	queue turnQueue
	held  bool
}

func (x turns) of(token string) *turn {
	if len(token) >= largeTokenBytes {
		return &turn{queue: x.large}
	}
	return &turn{queue: x.ordinary}
}

// take waits until the limit on concurrent token checks allows another. Errors: Unavailable.
func (t *turn) take(ctx context.Context) error {
	select {
	case t.queue <- struct{}{}: // a free turn is taken even if ctx has ended
	default:
		select {
		case t.queue <- struct{}{}:
		case <-ctx.Done():
			return Unavailable{ErrBusy}
		}
	}
	t.held = true
	return nil
}

// release frees this login's slot for a token check, if it holds one.
func (t *turn) release() {
	if t.held {
		t.held = false
		<-t.queue
	}
}
