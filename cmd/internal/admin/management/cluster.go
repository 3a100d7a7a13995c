package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/core"
)

// memberTimeout bounds a change of the membership, in all groups together.
const memberTimeout = 20 * time.Second

// Cluster returns the cluster and its members as this node sees them.
func (c *Cluster) Cluster() api.Cluster {
	all, service := c.groups.Statuses(), c.Service()
	about := api.Cluster{
		ID:      c.o.ClusterID(),
		Node:    c.cfg.NodeID,
		Groups:  len(c.groups.Data()),
		Ready:   service.Ready,
		Version: c.o.Version,
		Removed: all[0].Removed,
	}
	if c.o.BackupAge != nil {
		about.BackupAge = c.o.BackupAge()
	}
	if !service.Ready {
		about.Reason = service.Reason
	}
	if full, why := c.groups.Node().ReadOnly(); full {
		about.ReadOnly = why
	}
	alarms := c.memberAlarms()
	about.Members = make([]api.Member, 0)
	for _, n := range service.Nodes {
		id := n.ID
		m := api.Member{
			ID:      id,
			Address: all[0].Addresses[id],
			Role:    "voter",
			Running: n.Answers(),
			State:   n.State,
			Leads:   []uint64{},
			Alarms:  alarms[id].Names(),
		}
		if slices.Contains(all[0].Learners, id) {
			m.Role = "learner"
		}
		for _, s := range all {
			if s.Leader == id {
				m.Leads = append(m.Leads, s.Group)
			}
		}
		about.Members = append(about.Members, m)
	}
	c.o.Mover.DescribeMembers(about.Members)
	return about
}

// memberAlarms returns the members' alarms. The log of a standby has those of its primary's nodes.
func (c *Cluster) memberAlarms() map[uint64]alarm.Alarms {
	alarms := map[uint64]alarm.Alarms{}
	if !c.groups.IsStandby() {
		c.groups.TryView(groups.System, func(m *core.Machine) {
			for _, x := range m.Nodes() {
				alarms[x.Node] = alarm.Alarms(x.Alarms)
			}
		})
	}
	alarms[c.cfg.NodeID] = c.o.Alarms()
	return alarms
}

// Groups are the raft groups as this node sees them.
func (c *Cluster) Groups() []api.Group {
	all := c.groups.Statuses()
	rows := make([]api.Group, len(all))
	for i, s := range all {
		rows[i] = api.Group{
			Group: s.Group, Leader: s.Leader, Term: s.Term, Applied: s.Applied, Role: s.Role, Commit: s.Commit,
			Fingerprint: fmt.Sprintf("%016x", s.Fingerprint), FirstIndex: s.FirstIndex, LastIndex: s.LastIndex, Error: s.Error,
			Voters: orEmpty(s.Voters), Learners: orEmpty(s.Learners),
		}
	}
	c.o.Mover.DescribeGroups(rows)
	return rows
}

// orEmpty makes no list JSON's empty one.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// AddMember adds a node as a learner.
func (c *Cluster) AddMember(ctx context.Context, by string, m api.NewMember) error {
	if m.Role != "" && m.Role != config.RoleReplica && m.Role != config.RoleProxy {
		return fmt.Errorf("%.40q is not a role: expected %s or %s", m.Role, config.RoleReplica, config.RoleProxy)
	}
	text := fmt.Sprintf("%s at %s, role: %s", api.NodeName(m.ID), m.Address, cmp.Or(m.Role, config.RoleReplica))
	return c.place(ctx, by, "member_added", text, func(ctx context.Context) error {
		return c.o.Mover.AddMember(ctx, m.ID, m.Address, m.Role == config.RoleProxy)
	})
}

// PromoteMember makes a learner a voter.
func (c *Cluster) PromoteMember(ctx context.Context, by string, id uint64) error {
	return c.place(ctx, by, "member_promoted", api.NodeName(id), func(ctx context.Context) error {
		return c.o.Mover.PromoteMember(ctx, id)
	})
}

// RemoveMember takes a node out of the cluster, with force also one that alone has messages of a
// stream.
func (c *Cluster) RemoveMember(ctx context.Context, by string, id uint64, force bool) error {
	if !force && c.alone(ctx, id) {
		return api.Conflict{Err: fmt.Errorf("node %d may be the only one that has all messages of a stream: the others are fetching them, so try again later;"+
			" if it is permanently lost, --force (?force=true) removes it, and those messages are lost", id)}
	}
	text := fmt.Sprintf("%s, forced: %v", api.NodeName(id), force)
	return c.place(ctx, by, "member_removed", text, func(ctx context.Context) error { return c.o.Mover.RemoveMember(ctx, id, force) })
}

// TransferLeader makes a node the leader of a group.
func (c *Cluster) TransferLeader(ctx context.Context, by string, group, id uint64) error {
	text := fmt.Sprintf("group: %d, to: %d", group, id)
	return c.place(ctx, by, "leader_transferred", text, func(ctx context.Context) error {
		return c.groups.Node().TransferLeader(ctx, group, id)
	})
}

// change bounds a change in time and classes its error: not now (unavailable) or not at all
// (conflict).
func (c *Cluster) change(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	c.askMembers(ctx) // the checks need to know which nodes are reachable
	err := do(ctx)
	switch {
	case err == nil, errors.As(err, new(api.Unavailable)):
		return err
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return api.Unavailable{Err: err}
	}
	return api.Conflict{Err: err}
}
