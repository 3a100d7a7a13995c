package management

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// Down returns how long a member has not answered this node, or 0. A member that was excluded for a
// fault of its data answers, but never counts as reachable.
func (c *Cluster) Down(id uint64) time.Duration {
	c.reports.mu.Lock()
	x, down := c.reports.of[id], time.Duration(0)
	if x != nil && x.failed {
		down = max(time.Since(x.at), 1)
	}
	c.reports.mu.Unlock()
	for _, f := range c.groups.Node().Faults() {
		if f.Node == id {
			down = max(down, 1)
		}
	}
	return down
}

// Placement returns the moves in progress and the plan.
func (c *Cluster) Placement(ctx context.Context) api.Placement { return c.o.Mover.Placement(ctx) }

// Drain returns everything that a node still has. Errors: api.NotFound.
func (c *Cluster) Drain(ctx context.Context, id uint64) (api.Drain, error) {
	d, err := c.o.Mover.Drain(ctx, id)
	if err != nil {
		return d, api.NotFound{Err: err}
	}
	return d, nil
}

// place makes a change of members or of placement, and audits it.
func (c *Cluster) place(ctx context.Context, by, event, text string, do func(context.Context) error) error {
	err := c.change(ctx, do)
	if err == nil {
		c.scoped(ctx).audit.Keep(audit.Event{Event: event, By: by, Text: text})
	}
	return err
}

// SetBalance turns balancing on or off.
func (c *Cluster) SetBalance(ctx context.Context, by string, on bool) error {
	return c.place(ctx, by, "balance_set", fmt.Sprint(on), func(ctx context.Context) error { return c.o.Mover.SetBalance(ctx, on) })
}

// SetDraining begins or ends the drain of a node.
func (c *Cluster) SetDraining(ctx context.Context, by string, id uint64, draining bool) error {
	event := "drain_cancelled"
	if draining {
		event = "drain_started"
	}
	return c.place(ctx, by, event, api.NodeName(id), func(ctx context.Context) error { return c.o.Mover.SetDraining(ctx, id, draining) })
}

// DrainReplaced begins the drain of a node that another one replaces.
func (c *Cluster) DrainReplaced(ctx context.Context, by string, id, successor uint64) error {
	return c.place(ctx, by, "drain_started", api.NodeName(id), func(ctx context.Context) error {
		return c.o.Mover.DrainReplaced(ctx, id, successor)
	})
}

// StartMove begins to move a replica.
func (c *Cluster) StartMove(ctx context.Context, by string, m api.NewMove) error {
	text := fmt.Sprintf("group: %d, from: %d, to: %d", m.Group, m.From, m.To)
	return c.place(ctx, by, "move_started", text, func(ctx context.Context) error {
		return c.o.Mover.StartMove(ctx, m.Group, m.From, m.To)
	})
}

// CancelMove cancels the move in a group.
func (c *Cluster) CancelMove(ctx context.Context, by string, group uint64) error {
	return c.place(ctx, by, "move_cancelled", fmt.Sprint("group: ", group), func(ctx context.Context) error {
		return c.o.Mover.CancelMove(ctx, group)
	})
}

// AddGroups adds groups to a rule.
func (c *Cluster) AddGroups(ctx context.Context, by string, g api.NewGroups) error {
	if g.Total < 1 {
		return fmt.Errorf("total is %d: give the number of groups that the rule shall have, 1 or more", g.Total)
	}
	rule := cmp.Or(g.Rule, placement.DefaultRule)
	text := fmt.Sprintf("rule: %s, total: %d", rule, g.Total)
	return c.place(ctx, by, "groups_added", text, func(ctx context.Context) error { return c.o.Mover.AddGroups(ctx, rule, g.Total) })
}

// groupsFor returns the groups of a new vhost's rule, the one with the fewest vhosts first, or nil
// if the system group can choose among all.
func (c *Cluster) groupsFor(ctx context.Context, vhost string) ([]uint64, error) {
	if err := c.groups.ReadOnly(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	ids, err := c.o.Mover.GroupsFor(ctx, vhost)
	if err != nil {
		return nil, api.Unavailable{Err: err}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	return c.byVhosts(ids), nil
}

// byVhosts returns groups in the order of their numbers of vhosts.
func (c *Cluster) byVhosts(ids []uint64) []uint64 {
	c.accounts.Refresh()
	held := map[uint64]int{}
	for _, v := range c.accounts.homes.current.Load().byName {
		for _, group := range v.Groups() {
			held[group]++
		}
	}
	return slices.SortedStableFunc(slices.Values(ids), func(a, b uint64) int { return held[a] - held[b] })
}

// checkGlobal validates a global parameter that the cluster interprets. A nil value removes it.
func (c *Cluster) checkGlobal(name string, value json.RawMessage) error {
	if name == placement.Parameter {
		return c.o.Mover.CheckRules(value)
	}
	return c.accounts.checkRules(name, value)
}
