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
		g, err := s.Raft(id)
		if err != nil {
			continue
		}
		all.Go(func() {
			defer panics.Recover(s.log, panics.Request, nil)
			switch index, err := g.Committed(ctx); {
			case err != nil:
			case s.Replica(id).Local():
				_ = s.Replica(id).catchUp(ctx, index) // a query reports a replica that has stopped
			default:
				s.Replica(id).see(index)
			}
		})
	}
	all.Wait()
}
