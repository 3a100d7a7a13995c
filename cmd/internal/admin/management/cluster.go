package management

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/core"
)

// Cluster returns the cluster and its members as this node sees them.
func (c *Cluster) Cluster() api.Cluster {
	all := c.groups.Statuses()
	service := c.Health.Service()
	about := api.Cluster{
		ID:      c.o.Node.ClusterID(),
		Node:    c.groups.Self(),
		Groups:  len(c.groups.Data()),
		Ready:   service.Ready,
		Version: c.o.Version,
		Removed: all[0].Removed,
	}
	about.BackupAge = c.o.Backup.Age()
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
	about.Incomplete = service.Incomplete
	about.Filling = service.Filling
	about.AwaitsPeers = service.AwaitsPeers
	if plan := c.cfg.RabbitMQ.Formation(); plan != nil {
		about.TargetSize = plan.Size
		for i, m := range about.Members {
			about.Members[i].RabbitMQName = plan.NameOf(m.Address)
		}
	}
	return about
}

// memberAlarms returns the alarms by member. A standby returns only this node's, because its
// replicated state has the alarms of the primary's nodes.
func (c *Cluster) memberAlarms() map[uint64]alarm.Alarms {
	alarms := map[uint64]alarm.Alarms{}
	if !c.groups.IsStandby() {
		c.groups.TryView(groups.System, func(m *core.View) {
			for _, x := range m.Nodes() {
				alarms[x.Node] = alarm.Alarms(x.Alarms)
			}
		})
	}
	alarms[c.groups.Self()] = c.o.Alarms.Own()
	return alarms
}

// Groups lists the Raft groups as this node sees them.
func (c *Cluster) Groups() []api.Group {
	all := c.groups.Statuses()
	rows := make([]api.Group, len(all))
	for i, s := range all {
		rows[i] = api.Group{
			Group: s.Group, Leader: s.Leader, Term: s.Term, Applied: s.Applied, Role: s.Role, Commit: s.Commit,
			Fingerprint: fmt.Sprintf("%016x", s.Fingerprint), FirstIndex: s.FirstIndex, LastIndex: s.LastIndex, Error: s.Error,
			Voters: orEmpty(s.Voters), Learners: orEmpty(s.Learners), OutgoingVoters: s.OutgoingVoters,
		}
	}
	c.o.Mover.DescribeGroups(rows)
	return rows
}

// orEmpty replaces a nil slice by an empty one, so that JSON has [] instead of null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
