package timeline

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// turnTimeout is how long a search waits for the previous one to end.
	turnTimeout = 5 * time.Second
	// interruptInterval is how long an administrator waits before ending another user's search.
	interruptInterval = time.Second
)

var (
	errBusy        = errors.New("another search is running on this node: try again later")
	errInterrupted = errors.New("an administrator's search has interrupted this one: try again later")
)

// turn lets one search run at a time. Other users cannot keep an administrator from searching.
type turn struct {
	slot      chan struct{}
	interrupt atomic.Pointer[context.CancelCauseFunc] // ends the latest search that is not an administrator's
	urgent    atomic.Int32                            // the number of administrators that wait
}

func newTurn() *turn { return &turn{slot: make(chan struct{}, 1)} }

// take waits for the turn. The search uses the returned context, and calls leave when it has ended.
func (t *turn) take(ctx context.Context, administrator bool) (_ context.Context, leave func(), err error) {
	if administrator {
		t.urgent.Add(1)
		defer t.urgent.Add(-1)
	}
	if !t.await(ctx, interruptInterval) {
		if administrator && ctx.Err() == nil {
			t.interruptOther()
		}
		if !t.await(ctx, turnTimeout-interruptInterval) {
			return nil, nil, cmp.Or(ctx.Err(), errBusy)
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	if !administrator {
		t.interrupt.Store(&cancel)
		if t.urgent.Load() > 0 {
			cancel(errInterrupted)
		}
	}
	return ctx, func() {
		cancel(nil)
		<-t.slot
	}, nil
}

// await reports whether it has taken the slot in time.
func (t *turn) await(ctx context.Context, timeout time.Duration) bool {
	select {
	case t.slot <- struct{}{}:
		return true
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return false
}

func (t *turn) interruptOther() {
	if cancel := t.interrupt.Load(); cancel != nil {
		(*cancel)(errInterrupted)
	}
}
