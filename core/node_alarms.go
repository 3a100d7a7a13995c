package core

import "github.com/understudy-mq/understudy/core/entry"

// applyNodeAlarm records a node's resource alarms for the other nodes to read. In a data group,
// a memory alarm also pauses growth (node_alarms_pause.go).
func (m *Machine) applyNodeAlarm(x *entry.NodeAlarm) {
	n := m.node(x.Node)
	if n == nil || !n.Up || n.Incarnation != x.Incarnation || n.Alarms == x.Alarms {
		return
	}
	m.setAlarms(n, x.Alarms)
}

func (m *Machine) setAlarms(n *node, alarms uint8) {
	n.Alarms = alarms
	m.touch(n)
	m.noteAlarms()
}

func (m *Machine) noteAlarms() {
	for _, v := range m.vhosts {
		m.noteAlarm(v)
	}
}
