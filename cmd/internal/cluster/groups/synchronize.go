package groups

import (
	"context"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// synchronizeTimeout is how long a group without a quorum can delay Synchronize.
const synchronizeTimeout = time.Second

// Synchronize makes this node's later queries of some groups show every entry that was committed
// before the call. A group that takes longer than synchronizeTimeout may still show an older state.
func (s *Set) Synchronize(ctx context.Context, ids []uint64) {
	ctx, cancel := context.WithTimeout(ctx, synchronizeTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() {
			defer panics.Recover(s.log, panics.Request, nil)
			_, _ = s.CatchUp(ctx, id) // a query reports a replica that has stopped
		})
	}
	all.Wait()
}

// CatchUp is Synchronize for one group, without its time limit. It returns the commit index.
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
