package link

import (
	"context"

	"github.com/understudy-mq/understudy/internal/task"
)

// Postponed is the error with which Replica.Replay declines an entry that depends on the progress
// of other groups. The entries before it were forwarded. The group's position, and so its recovery
// point, stays before the entry.
type Postponed struct {
	Index  uint64 // the entry's index in the primary's log
	Reason error
	// Ready reports whether the entry may be replayed now.
	Ready func(context.Context) bool
}

// Error returns the reason for the wait.
func (p *Postponed) Error() string { return p.Reason.Error() }

// awaitPostponed returns once the group should be read again. It reads nothing meanwhile, so that
// the other groups have all of the bandwidth.
func (f *follower) awaitPostponed(ctx context.Context, p *Postponed) {
	f.show(Waiting, p.Error())
	f.await(ctx, p.Index-1, stallTimeout)
	for task.Sleep(ctx, backOffMin) {
		now := f.replica.Standing()
		if now.Role != Standby || now.Remote || now.Position.Index != p.Index-1 || p.Ready(ctx) {
			return
		}
	}
}
