package core

import "github.com/understudy-mq/understudy/core/entry"

// applyNodeAlarm records a node's resource alarms for the other nodes to read. The state machine
// does not act on them.
func (m *Machine) applyNodeAlarm(x *entry.NodeAlarm) {
	n := m.node(x.Node)
	if n == nil || !n.Up || n.Incarnation != x.Incarnation || n.Alarms == x.Alarms {
		return
	}
	n.Alarms = x.Alarms
	m.touch(n)
}
