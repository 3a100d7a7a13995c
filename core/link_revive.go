package core

import (
	"cmp"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Revived reports whether the group's last promotion was an entry.LinkRevive. Source is then the
// cluster that was given up as lost, and Stamp is the command's CompleteUntil.
func (l Link) Revived() bool { return l.Role == RolePromoted && l.Position == entry.Position{} }

// applyLinkRevive lifts a group's fence, and begins a new generation.
func (m *Machine) applyLinkRevive(x *entry.LinkRevive) {
	if !m.mayFence(x.Cluster) || !x.Generation.Over(m.ownGeneration()) {
		return
	}
	m.applyLevelRaise(&entry.LevelRaise{Level: uint8(feature.Revive)})
	l := &m.link
	l.Generation = x.Generation
	if m.replaying {
		l.SourceGuard = released(l.SourceGuard)
	} else {
		l.revive(x, m.index)
	}
	m.passOverGroup(passFenceCancelled, 0)
	m.promoteSessions(x.Generation.Number)
	m.passOverGroup(passSpare, 0)
	m.passOverGroup(passRestartExpiry, 0)
	// The lost cluster's counters jumped once at its promotion, so this cluster's counters must
	// jump further.
	m.jump("")
	m.jump("")
	m.fence.Cancelled = cmp.Or(m.fence.Switch, m.fence.Cancelled) // so that late commands of that switchover are ignored
	m.liftFence(m.fence)
	m.linked(x.Kind(), "")
}

// revive records a revival at an index of the group's own log. No standby is left to wait for.
func (l *linkRow) revive(x *entry.LinkRevive, index uint64) {
	*l = linkRow{
		Role: RolePromoted, Generation: x.Generation, Source: x.Lost, Stamp: x.CompleteUntil, Since: index, Fence: l.Fence,
		failoverRow: failoverRow{Guard: released(l.Guard), Registers: l.Registers},
	}
}

// released returns a guard under which no confirm waits for a standby.
func released(g entry.Guard) entry.Guard {
	if g.Holds() {
		return entry.Guard{Number: g.Number + 1}
	}
	return g
}
