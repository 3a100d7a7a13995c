package lookups

import (
	"context"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// queryCache caches a query's results on a node without a replica, until the group's leader sends a
// new summary of the state.
type queryCache[A comparable, R any] struct {
	mu     sync.Mutex
	groups map[uint64]*cachedResults[A, R]
}

type cachedResults[A comparable, R any] struct {
	summary *core.Summary
	results map[A]cachedResult[R]
}

type cachedResult[R any] struct {
	value R
	until time.Time // zero for no limit
}

// resultsCached bounds the cached results of one query in one group.
const resultsCached = 1 << 14

// Special lifetimes of a cached query result: not cached, or cached until the group's leader sends
// a new summary of its state.
const (
	notCached   time.Duration = 0
	withSummary time.Duration = -1
)

// ask returns a query's result, or zero if no replica answers. lifetime says how long a result
// holds.
func (c *queryCache[A, R]) ask(set *groups.Set, r *groups.Replica, q *groups.Query[A, R], args A, lifetime func(R) time.Duration) R {
	summary := r.Summary()
	if summary == nil {
		value, _ := q.Ask(context.Background(), set, r.ID, args)
		return value
	}
	c.mu.Lock()
	cached := c.groups[r.ID]
	if cached == nil || cached.summary != summary || len(cached.results) >= resultsCached {
		if cached = (&cachedResults[A, R]{summary, map[A]cachedResult[R]{}}); c.groups == nil {
			c.groups = map[uint64]*cachedResults[A, R]{}
		}
		c.groups[r.ID] = cached
	}
	result, known := cached.results[args]
	c.mu.Unlock()
	if known && (result.until.IsZero() || time.Now().Before(result.until)) {
		return result.value
	}
	value, err := q.Ask(context.Background(), set, r.ID, args)
	if d := lifetime(value); err == nil && d != notCached {
		if result = (cachedResult[R]{value: value}); d != withSummary {
			result.until = time.Now().Add(d)
		}
		c.mu.Lock()
		cached.results[args] = result
		c.mu.Unlock()
	}
	return value
}
