package node

import (
	"context"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// This file has the reads of a group's state that sessions cause. They work without a replica too.

// names are the arguments of a query: a vhost, then names within it.
type names [4]string

var (
	sessionPolicyQuery = groups.NewQuery("session-policy", func(m *core.Machine, x names) core.SessionPolicy {
		return m.SessionPolicy(x[0], x[1], x[2])
	})
	traitsQuery      = groups.NewQuery("vhost-traits", (*core.Machine).Traits)
	tracePolicyQuery = groups.NewQuery("trace-policy", readTracePolicy)
)

// lookups reads group state for the broker, and caches the results that are needed for every
// message.
type lookups struct {
	groups *groups.Set
	home   func(vhost string) (session.Home, bool)

	exchangeTypes queryCache[groups.Object, groups.Found[string]]
	tracePolicies queryCache[names, tracePolicy]
}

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

// replicaOf returns the group of a vhost, or nil.
func (l *lookups) replicaOf(vhost string) *groups.Replica {
	if home, ok := l.home(vhost); ok {
		return l.groups.Replica(home.Group)
	}
	return nil
}

// isTopic reports whether an exchange is a topic exchange or is not known yet: a publish that
// directly follows the exchange's declaration is checked before that is applied.
func (l *lookups) isTopic(vhost, exchange string) bool {
	kind, known := l.exchangeType(vhost, exchange)
	return !known || kind == "topic"
}

func (l *lookups) exchangeType(vhost, exchange string) (kind string, known bool) {
	r := l.replicaOf(vhost)
	if r == nil {
		return "", false
	}
	x := l.exchangeTypes.ask(l.groups, r, groups.ExchangeType, groups.Object{Vhost: vhost, Name: exchange},
		func(x groups.Found[string]) time.Duration {
			if x.OK {
				return withSummary
			}
			return notCached
		})
	return x.Value, x.OK
}

// heldFrom returns the queues from which a named session has unsettled deliveries.
func (l *lookups) heldFrom(vhost, user, owner, key string) ([]string, error) {
	r := l.replicaOf(vhost)
	if r == nil {
		return nil, nil
	}
	return heldFromQuery.Ask(context.Background(), l.groups, r.ID, names{vhost, user, owner, key})
}

// sessionPolicy returns the session settings that a vhost's policies give to a connection.
func (l *lookups) sessionPolicy(vhost, user, connectionName string) (core.SessionPolicy, error) {
	r := l.replicaOf(vhost)
	if r == nil {
		return session.NoPolicy, nil
	}
	if s := r.Summary(); s != nil && !s.Traits(vhost).SessionPolicies {
		return session.NoPolicy, nil
	}
	return sessionPolicyQuery.Ask(context.Background(), l.groups, r.ID, names{vhost, user, connectionName})
}
