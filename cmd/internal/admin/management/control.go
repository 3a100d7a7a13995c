package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
)

// controlTimeout limits the wait for a command to be applied.
const controlTimeout = 10 * time.Second

// control proposes an idempotent command to a vhost's group, from any node. It returns once the
// callback shows, which must read the state through its argument, reports that the command has
// taken effect. Until then the command may be proposed again, so it may override a conflicting
// concurrent change. The commands in the parameter with are applied in the same entry.
func (c *Cluster) control(ctx context.Context, vhost string, cmd entry.Command, shows func(*Cluster) bool, with ...entry.Command) error {
	home, ok := c.o.Node.VhostHome(vhost)
	if !ok {
		return noVhost(vhost)
	}
	return c.inAllFragments(ctx, vhost, cmd, func() error { return c.controlGroup(ctx, c.groupOf(home.Group), cmd, shows, with...) })
}

// controlGroup proposes an idempotent command to the given Raft group, repeatedly, until it has
// taken effect.
func (c *Cluster) controlGroup(
	ctx context.Context, group uint64, cmd entry.Command, shows func(*Cluster) bool, with ...entry.Command,
) error {
	if err := cmp.Or(c.groups.ReadOnly(), c.Err()); err != nil {
		return err
	}
	if full, why := c.groups.Node().ReadOnly(); full {
		return api.Unavailable{Err: errors.New(why)}
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	batch := entry.Append(nil, cmd)
	for _, other := range with {
		batch = entry.Append(batch, other)
	}
	err := c.groups.Commit(ctx, group, batch, func() bool {
		now := c.For(ctx)
		return shows(now) && now.Err() == nil
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return c.notApplied(group)
	}
	return api.Unavailable{Err: err}
}

// notApplied returns the error for a command that was not applied in time.
func (c *Cluster) notApplied(group uint64) error {
	if c.groups.Status(group).Leader == 0 {
		return api.Unavailable{Err: fmt.Errorf("no quorum: group %d has no leader; a majority of the nodes must be running", group)}
	}
	return api.Unavailable{Err: fmt.Errorf("group %d did not apply the change within %v: it may still be applied, so check before retrying",
		group, controlTimeout)}
}

func noVhost(vhost string) error {
	return api.NotFound{Err: fmt.Errorf("vhost '%s' not found", vhost)}
}
