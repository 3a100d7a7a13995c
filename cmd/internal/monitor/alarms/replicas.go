package alarms

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// tellDataGroups records the alarms of replicas in the data groups that this node leads, so that
// their state machines stop growing by themselves. nodes is from the system group. The leader does this,
// because a node that has lost its replica could not see that its alarm is still recorded there.
func (s *Service) tellDataGroups(own alarm.Alarms, nodes []core.NodeInfo) {
	if s.groups.IsStandby() {
		return
	}
	short := map[uint64]alarm.Alarms{}
	for _, n := range nodes {
		short[n.Node] = alarm.Alarms(n.Alarms)
	}
	short[s.groups.Self()] = own
	for _, id := range s.groups.Data() {
		if s.groups.Leads(id) {
			s.tellGroup(id, short)
		}
	}
}

func (s *Service) tellGroup(id uint64, short map[uint64]alarm.Alarms) {
	var recorded []core.NodeInfo
	s.groups.TryView(id, func(m *core.View) { recorded = m.Nodes() })
	var commands []byte
	for _, n := range recorded {
		want := uint8(short[n.Node])
		if want != 0 && !s.hasReplica(id, n.Node) {
			want = 0
		}
		if n.Up && n.Alarms != want {
			commands = entry.Append(commands, &entry.NodeAlarm{Node: n.Node, Incarnation: n.Incarnation, Alarms: want})
		}
	}
	if len(commands) == 0 {
		return
	}
	if err := s.groups.Propose(id, commands); err != nil {
		s.log.Debug("cannot record the alarms of a group's replicas", "group", id, "error", err)
	}
}

func (s *Service) hasReplica(group, node uint64) bool {
	status := s.groups.Status(group)
	return slices.Contains(status.Voters, node) || slices.Contains(status.Learners, node)
}
