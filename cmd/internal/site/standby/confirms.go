package standby

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// gateInterval is how often the standby's lag is checked.
const gateInterval = 100 * time.Millisecond

// gateTask returns the task that times out the confirms' wait for the standby, and blocks or
// unblocks publishers.
func (s *Site) gateTask() task.Task {
	var waits map[string]string
	applied := map[uint64]uint64{}
	return task.Task{Name: "synchronous replication", Interval: gateInterval, On: s.groups.Changes(), Step: func(context.Context) error {
		s.uncoverShortened(applied)
		s.readRoster()
		s.gate.Decide()
		waits = s.SlowPublishers(waits)
		delayed := s.gate.Delayed(time.Now())
		s.o.Broker.Flow().SetDelayed(delayed)
		return task.AgainIf(len(waits)+len(delayed) > 0 || s.gate.Wants(groups.System))
	}}
}

// Modes implements admin.Link.
func (s *Site) Modes(ctx context.Context) []api.VhostMode { return linkmode.List(ctx, s.groups) }

// overlookedInterval is how often the vhosts are compared with the policy of the vhost "/".
const overlookedInterval = 5 * time.Second

func (s *Site) overlookedTask() task.Task {
	step := func(ctx context.Context) error {
		names, asked := linkmode.Overlooked(ctx, s.groups)
		s.overlooked.Store(&names)
		return task.AgainIf(asked)
	}
	return task.Task{Name: "asynchronous vhosts", Interval: overlookedInterval, On: s.groups.Changes(), Step: step}
}

// HandingOver is the reason for blocking publishers once this cluster is fenced.
const HandingOver = "this cluster is handing over to another one"

// SlowPublishers blocks the publishers of vhosts whose standby lags too much or whose group is
// fenced. It returns the reasons by vhost, and logs the differences from before. In a fenced group
// publishers stay blocked until they are closed, because their messages would be dropped.
func (s *Site) SlowPublishers(before map[string]string) (now map[string]string) {
	now = s.gate.Slow()
	for _, g := range s.groups.Data() {
		if l := s.groups.Link(g); !l.Fence.Fenced { // does not block on a stuck group
			continue
		}
		s.groups.View(g, func(m *core.View) {
			if l := m.Link(); l.Fence.Fenced {
				for _, v := range m.Vhosts() {
					now[v.Name] = HandingOver
				}
			}
		})
	}
	s.o.Broker.Flow().SetVhosts(now)
	for vhost, reason := range now {
		if before[vhost] != reason {
			s.log.Warn("publishers of a vhost are blocked", "vhost", vhost, "reason", reason)
		}
	}
	for vhost := range before {
		if _, still := now[vhost]; !still {
			s.log.Info("publishers of a vhost are unblocked", "vhost", vhost)
		}
	}
	return now
}

// gateChanged logs and counts a change of whether confirms wait for the standby.
func (s *Site) gateChanged(group uint64, state entry.GateState, standby, why string) {
	s.degraded.changed(group, state == entry.GateDegraded)
	switch state {
	case entry.GateUp:
		s.log.Info("replication is synchronous: confirms wait for a standby", "group", group, "standby", standby, "reason", why)
	case entry.GateDegraded:
		s.log.Warn("replication is degraded: confirms no longer wait for the standby", "group", group, "standby", standby, "reason", why)
	case entry.GateOff:
		s.log.Info("replication is asynchronous: confirms do not wait for a standby", "group", group, "reason", why)
	}
}

// covered records a standby's position, and forwards it to the other nodes at once if their
// confirms may be waiting for it. Without a replica of the group, this node cannot tell whether
// they are.
func (s *Site) covered(name string, group, index uint64) {
	if s.gate.Covered(name, group, index) &&
		(s.gate.Wants(group) || s.concernsRemote(group, func(uint64) bool { return true }) || s.failover.Enabled()) {
		s.groups.Node().Covered(name, group, index)
	}
}
