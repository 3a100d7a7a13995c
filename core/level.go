package core

import (
	"fmt"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
)

// ReadLevel overrides the highest feature level that the state machine accepts. It is for tests.
func (m *Machine) ReadLevel(level uint64) { m.reads = level }

// decode decodes the first command of b. It fails on a LevelRaise beyond the supported feature
// level.
func (m *Machine) decode(b []byte) (cmd entry.Command, rest []byte, err error) {
	cmd, rest, err = entry.Next(b)
	if x, ok := cmd.(*entry.LevelRaise); ok && err == nil {
		err = x.Readable(m.reads)
	}
	return cmd, rest, err
}

// applyLevelRaise raises the group's feature level. Later commands may require that level, and
// follow its rules. A node must check Level before it proposes a command that older versions cannot
// read.
func (m *Machine) applyLevelRaise(x *entry.LevelRaise) {
	if uint64(x.Level) <= m.header.Level {
		return
	}
	from := m.header.Level
	m.header.Predates = m.PredatesReportRules() && x.Level >= entry.LevelReports
	m.header.Level = uint64(x.Level)
	m.touch(&m.header)
	for _, v := range m.vhosts {
		if from < 2 && !v.Deleted {
			m.reinterpret(v)
		}
		v.router.Limit(m.messageSteps())
		m.recordAllChosen(v)
		if from < entry.LevelReports && x.Level >= entry.LevelReports {
			v.beginDeduplication()
		}
		if from < entry.LevelReports && !v.Deleted {
			m.protectReports(v)
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			if len(h.Pending)+len(h.Settled) > 0 { // the hash of an open transaction depends on the level
				h.gathered = gathered{}
				m.touch(h)
			}
		}
	})
}

// reinterpret switches a vhost's policies, bindings and queues to the rules of feature level 2.
func (m *Machine) reinterpret(v *vhost) {
	m.matchAnew(v)
	for _, b := range v.bindings {
		v.configureBinding(b)
	}
	for _, q := range v.queues {
		if q.set.expires == none {
			m.use(q) // the queue may have had an expiry that no longer applies
		}
	}
}

// Level is the feature level that may be needed to read the group's log from here on.
func (m *Machine) Level() uint64 { return m.header.Level }

// loadHeader loads the header row, and fails if the state needs a newer feature level.
func (m *Machine) loadHeader(c *rowCoder) {
	if m.header.code(c); c.err == nil && m.header.Level > m.reads {
		c.fail(fmt.Sprintf("the data needs feature level %d, but this version supports only %d: start a newer one",
			m.header.Level, m.reads))
	}
	m.header.stored = true
}

// Rise is the cluster's next feature level, and the earliest time (Unix ms) to raise it. Until
// then, nodes can still be downgraded.
type Rise struct {
	Level uint64
	From  int64
}

// riser is the unused node id under which the scheduled rise of the feature level is stored among
// the nodes' addresses. Version 0.1.0, which may lead during an upgrade, preserves that entry.
const riser = 0

func isRise(a NodeAddress) bool { return a.Node == riser }

// Command returns the command that schedules this rise of the feature level. The zero Rise cancels
// a scheduled one.
func (r Rise) Command(cluster string) entry.Command {
	cmd := &entry.NodeAddress{Cluster: cluster, Node: riser, Level: r.Level}
	if r != (Rise{}) {
		cmd.Address = strconv.FormatInt(r.From, 10)
	}
	return cmd
}

// Rise returns the scheduled rise of the feature level, which is cleared when a node's supported
// level changes. Only the system group has it.
func (m *Machine) Rise() (r Rise) {
	if list := m.local.Addresses; len(list) > 0 && isRise(list[0]) {
		r.Level = list[0].Level
		r.From, _ = strconv.ParseInt(list[0].Address, 10, 64)
	}
	return r
}
