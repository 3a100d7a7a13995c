package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// memberTimeout bounds a change of the membership, in all groups together.
const memberTimeout = 20 * time.Second

// Placement checks and audits an operator's changes of members, replicas and leaders, and passes
// them to the mover. It implements admin.Members and admin.Placement.
type Placement struct {
	groups   *groups.Set
	mover    *mover.Service
	contacts *Contacts
	audit    *audit.Log
}

// Placement returns the moves of replicas and leaders that are in progress or planned.
func (p *Placement) Placement(ctx context.Context) api.Placement { return p.mover.Placement(ctx) }

// Drain returns the progress of a node's drain. Errors: api.NotFound, api.Unavailable.
func (p *Placement) Drain(ctx context.Context, id uint64) (api.Drain, error) {
	return p.mover.Drain(ctx, id)
}

// SetBalance turns balancing on or off.
func (p *Placement) SetBalance(ctx context.Context, by string, on bool) error {
	return p.change(ctx, by, "balance_set", fmt.Sprint(on), func(ctx context.Context) error { return p.mover.SetBalance(ctx, on) })
}

// SetDraining begins or ends the drain of a node.
func (p *Placement) SetDraining(ctx context.Context, by string, id uint64, draining bool) error {
	event := "drain_cancelled"
	if draining {
		event = "drain_started"
	}
	return p.change(ctx, by, event, api.NodeName(id), func(ctx context.Context) error { return p.mover.SetDraining(ctx, id, draining) })
}

// DrainReplaced begins the drain of a node that another one replaces.
func (p *Placement) DrainReplaced(ctx context.Context, by string, id, successor uint64) error {
	return p.change(ctx, by, "drain_started", api.NodeName(id), func(ctx context.Context) error {
		return p.mover.DrainReplaced(ctx, id, successor)
	})
}

// StartMove begins to move a replica.
func (p *Placement) StartMove(ctx context.Context, by string, m api.NewMove) error {
	text := fmt.Sprintf("group: %d, from: %d, to: %d", m.Group, m.From, m.To)
	return p.change(ctx, by, "move_started", text, func(ctx context.Context) error {
		return p.mover.StartMove(ctx, m.Group, m.From, m.To)
	})
}

// CancelMove cancels the move in a group.
func (p *Placement) CancelMove(ctx context.Context, by string, group uint64) error {
	return p.change(ctx, by, "move_cancelled", fmt.Sprint("group: ", group), func(ctx context.Context) error {
		return p.mover.CancelMove(ctx, group)
	})
}

// AddGroups adds Raft groups that follow a placement rule.
func (p *Placement) AddGroups(ctx context.Context, by string, g api.NewGroups) error {
	if g.Total < 1 {
		return fmt.Errorf("total is %d: give the number of groups that the rule shall have, 1 or more", g.Total)
	}
	rule := cmp.Or(g.Rule, placement.DefaultRule)
	text := fmt.Sprintf("rule: %s, total: %d", rule, g.Total)
	return p.change(ctx, by, "groups_added", text, func(ctx context.Context) error { return p.mover.AddGroups(ctx, rule, g.Total) })
}

// AddMember adds a node as a learner.
func (p *Placement) AddMember(ctx context.Context, by string, m api.NewMember) error {
	if m.Role != "" && m.Role != config.RoleReplica && m.Role != config.RoleProxy {
		return fmt.Errorf("%.40q is not a role: expected %s or %s", m.Role, config.RoleReplica, config.RoleProxy)
	}
	text := fmt.Sprintf("%s at %s, role: %s", api.NodeName(m.ID), m.Address, cmp.Or(m.Role, config.RoleReplica))
	return p.change(ctx, by, "member_added", text, func(ctx context.Context) error {
		return p.mover.AddMember(ctx, m.ID, m.Address, m.Role == config.RoleProxy)
	})
}

// PromoteMember makes a learner a voter.
func (p *Placement) PromoteMember(ctx context.Context, by string, id uint64) error {
	return p.change(ctx, by, "member_promoted", api.NodeName(id), func(ctx context.Context) error {
		return p.mover.PromoteMember(ctx, id)
	})
}

// RemoveMember removes a node from the cluster. Without force it refuses to remove a node that may
// have the only copy of some messages of a stream.
func (p *Placement) RemoveMember(ctx context.Context, by string, id uint64, force bool) error {
	if !force && p.mayHaveOnlyCopy(ctx, id) {
		return api.Conflict{Err: fmt.Errorf("node %d may be the only one that has all messages of a stream: the others are fetching them, so try again later;"+
			" if it is permanently lost, --force (?force=true) removes it, and those messages are lost", id)}
	}
	text := fmt.Sprintf("%s, forced: %v", api.NodeName(id), force)
	return p.change(ctx, by, "member_removed", text, func(ctx context.Context) error { return p.mover.RemoveMember(ctx, id, force) })
}

// TransferLeader makes a node the leader of a group.
func (p *Placement) TransferLeader(ctx context.Context, by string, group, id uint64) error {
	text := fmt.Sprintf("group: %d, to: %d", group, id)
	return p.change(ctx, by, "leader_transferred", text, func(ctx context.Context) error {
		return p.groups.Node().TransferLeader(ctx, group, id)
	})
}

// change runs a change of members or placement, and audits it if it succeeds. Errors:
// api.Unavailable if a retry may succeed, and otherwise api.Conflict.
func (p *Placement) change(ctx context.Context, by, event, text string, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	p.contacts.askMembers(ctx) // the checks need to know which nodes are reachable
	err := do(ctx)
	switch {
	case err == nil:
		p.audit.Keep(audit.CallerOf(ctx).Did(audit.Event{Event: event, By: by, Text: text}))
		return nil
	case errors.As(err, new(api.Unavailable)):
		return err
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return api.Unavailable{Err: err}
	}
	return api.Conflict{Err: err}
}
