package identity

import (
	"context"
	"errors"
	"runtime"
)

// ErrBusy is the cause of an Unavailable login whose token waited too long to be checked.
var ErrBusy = errors.New("too many tokens are waiting to be checked")

// largeTokenBytes is the size from which a token waits among the large ones.
const largeTokenBytes = 4 << 10

// turns limits the tokens that are checked at once. Go's scheduler has no priorities: if thousands
// of connections checked their tokens together, every other goroutine would wait behind them all.
// Large tokens have turns of their own, so that ordinary ones do not wait for them.
type turns struct{ ordinary, large turnQueue }

// turnQueue has one element for each turn that is taken.
type turnQueue chan struct{}

func newTurns() turns {
	n := max(1, runtime.GOMAXPROCS(0)/2)
	return turns{make(turnQueue, n), make(turnQueue, n)}
}

// turn is one login's place in a queue. It belongs to one goroutine.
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

// take waits for the turn. Errors: Unavailable.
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

// release ends the turn, if it is held.
func (t *turn) release() {
	if t.held {
		t.held = false
		<-t.queue
	}
}
