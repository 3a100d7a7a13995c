package diskspace

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// retryInterval is the time between two attempts of a waiting reservation.
const retryInterval = 200 * time.Millisecond

// borrowedRetries limits the wait for borrowed space.
const borrowedRetries = 10

// ErrNoRoom is wrapped by the error of a refused reservation.
var ErrNoRoom = errors.New("the disk has no room")

// Priority says how much of the space below the alarm some work may use. The rest is for
// acknowledgements and checkpoints, which reserve nothing.
type Priority int

// The priorities, from the lowest.
const (
	// Optional work never raises the alarm.
	Optional Priority = iota
	// Replicating stores data that another node has admitted. It leaves half of the alarm's limit.
	Replicating
	// Reclaiming frees space when it ends. It leaves an eighth of the alarm's limit, up to two units.
	Reclaiming
)

// Available returns the largest reservation that the reading allows.
func (r Reading) Available(p Priority) int64 {
	switch p {
	case Optional:
		return max(r.Room()-r.Reserved, 0)
	case Replicating:
		return max(r.Room()-r.Reserved+r.Floor/2, 0)
	default: // it writes too fast to wait for borrowed space
		return max(r.Free-r.Reserved-min(r.Floor/8, 2*r.Unit()), 0)
	}
}

// TryReserve reserves space, or returns an error that wraps ErrNoRoom. The caller calls release
// when the bytes are on disk or will not be written; further calls do nothing. Written bytes count
// twice until then, so long work reserves piece by piece.
func (a *Account) TryReserve(p Priority, bytes int64) (release func(), err error) {
	if a == nil {
		return func() {}, nil
	}
	free, total := a.gauge()
	a.mu.Lock()
	defer a.mu.Unlock()
	if available := a.reading(free, total).Available(p); bytes > available {
		return nil, fmt.Errorf("%w: %.1f MiB are needed and %.1f MiB can be spared: consume or purge messages, or enlarge the disk",
			ErrNoRoom, float64(bytes)/(1<<20), float64(available)/(1<<20))
	}
	a.reserved += bytes
	return sync.OnceFunc(func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.reserved -= bytes
	}), nil
}

// TryReserveCopy reserves bytes for Replicating, of a copy that has already taken others. A copy that is
// small against the free space needs no reservation, so that a generous limit of the disk alarm keeps no
// replica from catching up.
func (a *Account) TryReserveCopy(taken, bytes int64) (release func(), err error) {
	release, err = a.TryReserve(Replicating, bytes)
	if err != nil && taken+bytes <= a.Read().Free/8 {
		return func() {}, nil
	}
	return release, err
}

// Reserve is TryReserve, but waits for the space. If ctx ends first, the error wraps both its cause
// and ErrNoRoom.
func (a *Account) Reserve(ctx context.Context, p Priority, bytes int64) (release func(), err error) {
	for {
		if release, err = a.TryReserve(p, bytes); err == nil {
			return release, nil
		}
		if !task.Sleep(ctx, retryInterval) {
			return nil, fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		}
	}
}

// AwaitBorrowed waits until a write of reserved bytes needs no space that is still borrowed. The
// reservation makes the borrower delete its files, which takes a moment.
func (a *Account) AwaitBorrowed(ctx context.Context, bytes int64) {
	for range borrowedRetries {
		r := a.Read()
		if r.Borrowed == 0 || r.Free >= bytes+r.Floor/2 || !task.Sleep(ctx, retryInterval) {
			return
		}
	}
}
