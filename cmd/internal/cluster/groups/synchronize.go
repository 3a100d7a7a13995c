package groups

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// synchronizeTimeout is how long a node tries to catch up with a group, which may have no quorum,
// before it accepts an older state.
const synchronizeTimeout = time.Second

// Synchronize makes this node's later queries of some groups show every entry that was committed
// before the call. A group that takes longer than synchronizeTimeout may still show an older state.
func (s *Set) Synchronize(ctx context.Context, ids []uint64) {
	ctx, cancel := context.WithTimeout(ctx, synchronizeTimeout)
	defer cancel()
	task.Each(s.log, panics.Request, ids, func(_ int, id uint64) {
		_, _ = s.CatchUp(ctx, id) // a query reports a replica that has stopped
	})
}

// CatchUp makes this node's later queries of a group show every entry that was committed before the
// call. It has no time limit of its own, and returns the commit index.
func (s *Set) CatchUp(ctx context.Context, id uint64) (uint64, error) {
	g, err := s.Raft(id)
	if err != nil {
		return 0, err
	}
	index, err := g.Committed(ctx)
	if err != nil {
		return 0, err
	}
	r := s.Replica(id)
	if r.Local() {
		return index, r.catchUp(ctx, index)
	}
	r.see(index)
	return index, nil
}
