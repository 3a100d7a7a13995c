package core

import (
	"fmt"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
)

// ReadLevel has the machine read another feature level than this code does: tests have one made up.
func (m *Machine) ReadLevel(level uint64) { m.reads = level }

// decode decodes the first command of b. One behind which the log needs more than the machine reads
// is an error.
func (m *Machine) decode(b []byte) (cmd entry.Command, rest []byte, err error) {
	cmd, rest, err = entry.Next(b)
	if x, ok := cmd.(*entry.LevelRaise); ok && err == nil {
		err = x.Readable(m.reads)
	}
	return cmd, rest, err
}

// applyLevelRaise notes that what follows may need a feature level, and that commands mean from
// here on what they do at that one. Whoever proposes commands that an older version does not read
// looks at Level first.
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
		if from < entry.LevelReports && !v.Deleted {
			m.protectReports(v)
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			if len(h.Pending)+len(h.Settled) > 0 { // they are hashed in another way
				h.gathered = gathered{}
				m.touch(h)
			}
		}
	})
}

// reinterpret has policies, bindings and queues mean what they do from level 2 on.
func (m *Machine) reinterpret(v *vhost) {
	m.matchAnew(v)
	for _, b := range v.bindings {
		v.configureBinding(b)
	}
	for _, q := range v.queues {
		if q.set.expires == none {
			m.use(q) // it may have expired once, and no more
		}
	}
}

// Level is the feature level that may be needed to read the group's log from here on.
func (m *Machine) Level() uint64 { return m.header.Level }

// loadHeader refuses what a newer version has made of the state.
func (m *Machine) loadHeader(c *rowCoder) {
	if m.header.code(c); c.err == nil && m.header.Level > m.reads {
		c.fail(fmt.Sprintf("the data needs feature level %d, but this version supports only %d: start a newer one",
			m.header.Level, m.reads))
	}
	m.header.stored = true
}

// Rise is the feature level that the cluster goes to next, and from when on (Unix ms). Until then
// every node can go back to a version that reads less.
type Rise struct {
	Level uint64
	From  int64
}

// riser is whose place among the nodes' addresses the Rise has. No node has the id, and 0.1.0,
// which may lead until the last node is newer, keeps what is there.
const riser = 0

func isRise(a NodeAddress) bool { return a.Node == riser }

// Command makes r the cluster's; the zero Rise is none.
func (r Rise) Command(cluster string) entry.Command {
	cmd := &entry.NodeAddress{Cluster: cluster, Node: riser, Level: r.Level}
	if r != (Rise{}) {
		cmd.Address = strconv.FormatInt(r.From, 10)
	}
	return cmd
}

// Rise is what was noted last, since which no node has come to read another level. The system group
// knows.
func (m *Machine) Rise() (r Rise) {
	if list := m.local.Addresses; len(list) > 0 && isRise(list[0]) {
		r.Level = list[0].Level
		r.From, _ = strconv.ParseInt(list[0].Address, 10, 64)
	}
	return r
}
