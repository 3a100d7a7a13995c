package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// controlTimeout is for a command to be seen applied.
const controlTimeout = 10 * time.Second

// control has the group of a vhost carry out an idempotent command, and answers once a replica
// shows what the command asks for. shows reads through its argument. It works from any node. Of two
// that contradict each other at the same moment the later one counts; one that had to be sent
// again, because its effect did not show, may be that later one. The commands in with are applied
// in the same step.
func (c *Cluster) control(ctx context.Context, vhost string, cmd entry.Command, shows func(*Cluster) bool, with ...entry.Command) error {
	home, ok := c.o.Node.VhostHome(vhost)
	if !ok {
		return noVhost(vhost)
	}
	return c.inAllFragments(ctx, vhost, cmd, func() error { return c.controlGroup(ctx, c.groupOf(home.Group), cmd, shows, with...) })
}

// controlGroup is control for a group.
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

// notApplied says why a command has not been seen applied in time.
func (c *Cluster) notApplied(group uint64) error {
	if c.groups.Status(group).Leader == 0 {
		return api.Unavailable{Err: fmt.Errorf("no quorum: Raft group %d has no leader; a majority of the nodes must be running", group)}
	}
	return api.Unavailable{Err: fmt.Errorf("group %d did not apply the change within %v: it may still be applied, so check before retrying",
		group, controlTimeout)}
}

// readable refuses what needs a feature level that a group has not reached: nodes of an older
// version could not read it.
func readable(needs uint64, m *core.Machine) error { return levelAllows(needs, m.Level()) }

// readableIn is readable for the group of a vhost.
func (c *Cluster) readableIn(needs uint64, vhost string) error {
	level := ask(c, vhost, levelOf, struct{}{})
	return cmp.Or(c.Err(), levelAllows(needs, level))
}

// lowestLevel returns the lowest feature level among the groups that this node has heard of.
func (c *Cluster) lowestLevel() uint64 {
	level := uint64(math.MaxUint64)
	for _, g := range c.groups.All() {
		if c.groups.Known(g) {
			level = min(level, c.groups.Level(g))
		}
	}
	return level
}

func levelAllows(needs, level uint64) error {
	if needs <= level {
		return nil
	}
	return api.Conflict{Err: errors.New("older versions cannot read this: finalize the upgrade first (see understudy upgrade status)")}
}

func noVhost(vhost string) error {
	return api.NotFound{Err: fmt.Errorf("vhost '%s' not found", vhost)}
}
