package management

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// MoveVhost begins to move a vhost to another group, or into fragments.
func (c *Cluster) MoveVhost(ctx context.Context, by, name string, m api.NewVhostMove) error {
	v, ok := c.accounts.Vhost(name)
	if !ok {
		return noVhost(name)
	}
	to, err := c.destinationOf(ctx, name, m)
	if err != nil {
		return err
	}
	if err := c.o.Relocator.Begin(ctx, v.ID, to); err != nil {
		return err
	}
	c.scoped(ctx).audit.Keep(audit.Event{
		Event: "vhost_move_started",
		By:    by,
		Vhost: name,
		Text:  fmt.Sprintf("from: %d, to: %v", v.Group, to),
	})
	return nil
}

// destinationOf returns the groups that a vhost is requested to move to. They belong to the vhost's
// placement rule, so that a move changes no durability class or zone against the rules.
func (c *Cluster) destinationOf(ctx context.Context, name string, m api.NewVhostMove) ([]uint64, error) {
	switch {
	case (m.ToGroup == 0) == (m.Fragments == 0):
		return nil, errors.New("give either to_group or fragments")
	case m.ToGroup == 0 && (m.Fragments < 2 || m.Fragments > core.FragmentsMax):
		return nil, fmt.Errorf("fragments is %d, but must be from 2 to %d", m.Fragments, core.FragmentsMax)
	case m.ToGroup == 0:
		list, err := c.placeFragments(ctx, name, m.Fragments, false)
		return list.Groups(), err
	case !slices.Contains(c.groups.Data(), m.ToGroup):
		return nil, fmt.Errorf("there is no group %d: see understudy groups list, or run understudy groups add", m.ToGroup)
	}
	ids, err := c.groupsFor(ctx, name)
	if ids != nil && !slices.Contains(ids, m.ToGroup) {
		rule, _ := c.o.Mover.RuleOf(name)
		return nil, api.Conflict{Err: fmt.Errorf("vhost '%s' has the placement rule %s, whose available groups are %v: choose one of them, or change the rules",
			name, rule, slices.Sorted(slices.Values(ids)))}
	}
	return []uint64{m.ToGroup}, err
}

// CancelVhostMove cancels a vhost's move, if it has one.
func (c *Cluster) CancelVhostMove(ctx context.Context, by, name string) error {
	v, ok := c.accounts.Vhost(name)
	if !ok {
		return noVhost(name)
	}
	if err := c.o.Relocator.Cancel(ctx, v.ID); err != nil {
		return err
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "vhost_move_cancelled", By: by, Vhost: name})
	return nil
}

// VhostMove returns a vhost's present or last move.
func (c *Cluster) VhostMove(ctx context.Context, name string) (*api.VhostMove, error) {
	v, ok := c.accounts.Vhost(name)
	if !ok {
		return nil, noVhost(name)
	}
	if status := c.o.Relocator.Status(ctx, v.ID); status != nil {
		return status, nil
	}
	return nil, api.NotFound{Err: fmt.Errorf("vhost '%s' has no move", name)}
}
