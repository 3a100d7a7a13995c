package identity

import (
	"context"
	"errors"
	"runtime"

	"github.com/understudy-mq/understudy/internal/fair"
)

// ErrBusy is the cause of an Unavailable login whose token waited too long to be checked.
var ErrBusy = errors.New("too many tokens are waiting to be checked")

// largeTokenBytes is the size from which a token waits for its check in a separate queue, so that
// it does not delay small tokens.
const largeTokenBytes = 4 << 10

// turns limits the tokens that are checked at once. Go's scheduler has no priorities: if thousands
// of connections checked their tokens together, every other goroutine would wait behind them all.
// Large tokens have turns of their own, so that ordinary ones do not wait for them.
type turns struct{ ordinary, large *fair.Turns }

func newTurns() turns {
	n := max(1, runtime.GOMAXPROCS(0)/2)
	return turns{fair.NewTurns(n), fair.NewTurns(n)}
}

// turn is one login's slot in the semaphore that limits concurrent token checks. It belongs to one
// goroutine.
type turn struct {
	turns  *fair.Turns
	source fair.Source
	asked  *fair.Turn // nil before take
}

func (x turns) of(token string, from fair.Source) *turn {
	if len(token) >= largeTokenBytes {
		return &turn{turns: x.large, source: from}
	}
	return &turn{turns: x.ordinary, source: from}
}

// take waits until the limit on concurrent token checks allows another. A free turn is taken even if
// ctx has ended. Errors: Unavailable.
func (t *turn) take(ctx context.Context) error {
	t.asked = t.turns.Ask(t.source)
	if !t.asked.Wait(ctx.Done()) {
		t.release()
		return Unavailable{ErrBusy}
	}
	return nil
}

// release frees this login's slot for a token check, if it holds one.
func (t *turn) release() { t.asked.Release() }
