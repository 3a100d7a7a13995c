package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// has reports whether a change of behaviour applies at the group's feature level.
func (g *groupWide) has(gate feature.Gate) bool { return gate.In(g.header.Level) }

// has reports whether a change of behaviour applies at the feature level of the vhost's group.
func (v *vhost) has(g feature.Gate) bool { return g.In(v.header.Level) }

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
	m.header.Tagged = m.TagsReportReaders() && feature.PermittedReaders.In(uint64(x.Level))
	m.header.Predates = m.PredatesReportRules() && feature.ProtectedReports.In(uint64(x.Level))
	m.header.Level = uint64(x.Level)
	m.touch(&m.header)
	m.nameDeployment()
	if m.has(feature.ClusterReplicationMode) && !m.replaying && len(m.Confirms()) > 0 { // a displaced policy may apply now
		m.linked(x.Kind(), "")
	}
	for _, v := range m.vhosts {
		if !v.Deleted {
			m.reinterpret(v, from)
		}
		v.router.Limit(m.messageSteps())
		v.recordAllChosen(&m.context)
		if !feature.Deduplication.In(from) && m.has(feature.Deduplication) {
			v.beginDeduplication()
		}
		if !feature.ProtectedReports.In(from) && !v.Deleted {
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

// reinterpret applies the new feature level's rules to the policies, bindings and queues that a
// vhost stored at the level from.
func (m *Machine) reinterpret(v *vhost, from uint64) {
	if !feature.PoliciesByQueueType.In(from) {
		m.matchAnew(v)
	}
	if !feature.ReleasingTimeouts.In(from) {
		v.beginTimeoutActions()
	}
	if !feature.BindingSelectors.In(from) {
		for _, b := range v.bindings {
			v.configureBinding(b)
		}
	}
	if !feature.AbandonedQueuesExpire.In(from) || (!feature.UnusedQueuesStay.In(from) && m.has(feature.UnusedQueuesStay)) {
		for q := range v.queues.all() {
			if q.set.Expires == none {
				q.use(&m.context) // the queue may have had an expiry that no longer applies
			}
		}
	}
}

// Level is the feature level that may be needed to read the group's log from here on.
func (m *View) Level() uint64 { return m.header.Level }

// loadHeader loads the header row, and fails if the state needs a newer feature level.
func (m *Machine) loadHeader(c *codec.Coder) {
	m.header.code(c)
	if c.Err == nil && m.header.Level > m.reads {
		c.Fail(fmt.Sprintf("the data needs feature level %d, but this version supports only %d: start a newer one",
			m.header.Level, m.reads))
	}
	m.header.stored = true
}
