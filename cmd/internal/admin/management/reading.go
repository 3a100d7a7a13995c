package management

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// requestReads collects the failures of one request's reads. A read that fails returns the zero value,
// as for a missing object, so a request checks Err before it changes anything or answers.
type requestReads struct {
	ctx context.Context

	mu     sync.Mutex
	err    error
	down   map[uint64]error // remote groups that have not answered; they are not asked again
	vhosts map[string]bool  // the vhosts that are missing from the results
}

// For returns a copy of c for one API request: reads end with ctx, and Err reports their failure.
// Its changes are audited under the principal of ctx.
func (c *Cluster) For(ctx context.Context) *Cluster {
	scoped := *c
	scoped.audit.caller = audit.CallerOf(ctx)
	scoped.request = &requestReads{ctx: ctx, down: map[uint64]error{}, vhosts: map[string]bool{}}
	return &scoped
}

// scoped returns c if it already belongs to a request, and otherwise a copy of c for the request of
// ctx.
func (c *Cluster) scoped(ctx context.Context) *Cluster {
	if c.request != nil {
		return c
	}
	return c.For(ctx)
}

// Err returns an api.Unavailable if a group could not be read during this API request. All of the
// request's results then are incomplete.
func (c *Cluster) Err() error {
	if c.request == nil {
		return nil
	}
	c.request.mu.Lock()
	defer c.request.mu.Unlock()
	return c.request.err
}

// Unread returns the vhosts that are missing from this API request's results because they could not
// be read, in order. Totals leave them out without setting Err.
func (c *Cluster) Unread() []string {
	r := c.scoped(context.Background()).request
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.vhosts))
}

// miss records a vhost that is missing from the results.
func (c *Cluster) miss(vhost string, group uint64, err error) {
	if r := c.request; r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.vhosts[vhost] = true
		if _, local := c.groups.Local(group); !local {
			r.down[group] = err
		}
	}
}

// read runs one read of a vhost's group, and reports whether it has succeeded.
func (c *Cluster) read(vhost string, group uint64, do func(context.Context) error) bool {
	r := c.request
	if r == nil {
		return do(context.Background()) == nil
	}
	r.mu.Lock()
	err := r.down[group]
	r.mu.Unlock()
	if err == nil {
		err = do(r.ctx)
	}
	if err == nil {
		return true
	}
	c.miss(vhost, group, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = api.Unavailable{Err: vhostError{vhost, err}}
	}
	return false
}

type vhostError struct {
	vhost string
	err   error
}

func (e vhostError) Error() string { return "vhost '" + e.vhost + "' is " + e.err.Error() }
func (e vhostError) Unwrap() error { return e.err }

// ask puts a query to the group of a vhost. It returns the zero value if there is no such vhost.
func ask[A, R any](c *Cluster, vhost string, q *groups.Query[A, R], args A) (result R) {
	if home, ok := c.accounts.Vhost(vhost); ok {
		result = askGroup(c, home, q, args)
	}
	return result
}

// askGroup queries the group that a vhost's record names. It does not look the vhost up, so it also
// works for a deleted one.
func askGroup[A, R any](c *Cluster, v core.RegisteredVhost, q *groups.Query[A, R], args A) (result R) {
	c.read(v.Name, c.groupOf(v.Group), func(ctx context.Context) (err error) {
		result, err = q.Ask(ctx, c.groups, c.groupOf(v.Group), args)
		return err
	})
	return result
}

// view reads a replica for a query that this node answers.
func (c *Cluster) view(r *groups.Replica, read func(*core.View)) error {
	if !c.groups.View(r.ID, read) {
		return groups.ErrNoReplica
	}
	return nil
}
