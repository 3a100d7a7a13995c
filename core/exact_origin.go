package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// originRow describes the group from which a vhost has last moved, as of that move. A client may still know
// its ended session by an id of that group.
type originRow struct {
	Group                           uint64
	Generation, Sessions, Inherited uint64 // as in headerRow
}

func (r *originRow) code(c *rowCoder) {
	c.u64(&r.Group)
	c.u64(&r.Generation)
	c.u64(&r.Sessions)
	c.u64(&r.Inherited)
}

func (m *View) asOrigin() originRow {
	if !m.has(feature.ExactResume) {
		return originRow{}
	}
	return originRow{m.group, m.header.Generation, m.header.Sessions, m.header.Inherited}
}

// hadSession reports whether the group's history includes the session that a client wants to resume.
func (r originRow) hadSession(x *entry.AttachExact) bool {
	last := r.Sessions
	if x.Generation < r.Generation {
		last = r.Inherited
	}
	return x.Group == r.Group && x.Session <= last
}

// lostSession reports whether a session is missing because of a promotion, and not because it has ended.
func (m *Machine) lostSession(v *vhost, x *entry.AttachExact) bool {
	endedBeforeMove := v.Origin != originRow{} && v.Origin.hadSession(x)
	return x.Generation < m.header.Generation && !m.asOrigin().hadSession(x) && !endedBeforeMove
}
