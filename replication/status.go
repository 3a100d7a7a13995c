package replication

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// progress is how far a follower's log is known to reach.
type progress struct {
	node  uint64
	voter bool
	match uint64
}

// ApplyTime returns how long the group's apply goroutine has been busy. Safe from any goroutine.
func (g *Group) ApplyTime() time.Duration { return time.Duration(g.apply.spent.Load()) }

// Status returns the group's state as this node sees it. Safe from any goroutine.
func (g *Group) Status() Status {
	g.statusLock.Lock()
	s := g.status
	s.Voters = slices.Clone(s.Voters)
	s.OutgoingVoters = slices.Clone(s.OutgoingVoters)
	s.Learners = slices.Clone(s.Learners)
	s.Removed = slices.Clone(s.Removed)
	g.statusLock.Unlock()
	s.FirstIndex, _ = g.log.FirstIndex()
	s.LastIndex, _ = g.log.LastIndex()
	s.Founding = g.env.formation.Load() == formationDelayed
	s.CommitLatency = time.Duration(g.submits.latency.Load())
	return s
}

// Statuses returns the Status of every group, the system group first.
func (n *Node) Statuses() []Status {
	var list []Status
	for _, g := range n.all() {
		list = append(list, g.Status())
	}
	return list
}

// publish updates the value that Status returns, and wakes the callers of Changed.
func (g *Group) publish() {
	g.statusLock.Lock()
	defer g.statusLock.Unlock()
	s := &g.status
	before := *s
	s.Group = g.id
	s.Leader = g.leader
	s.Term = g.term
	s.Commit = g.commit
	s.Applied = g.last.index
	s.Fingerprint = g.last.print
	s.Standby = g.standby
	s.Position = g.last.position
	s.Remote = g.remote() && !g.system()
	s.Role = g.roleName()
	s.Durability = Durability{
		Memory:    g.syncing.unsynced && g.syncing.memory,
		Confirmed: g.relaxes(),
		Doubtful:  g.doubtful(),
		Amnesia:   g.amnesia != nil,
		Obstacle:  g.amnesiaObstacle(),
		Reverted:  g.reverted,
		LostAt:    g.lostAt,
	}
	m := g.members
	if b := g.bulletin; s.Remote && b != nil {
		m = b.members
		s.Commit = b.index
		s.Applied = b.index
		s.Fingerprint = b.print
		s.Position = b.position
	}
	s.Voters = m.raft.GetVoters()
	s.OutgoingVoters = m.raft.GetVotersOutgoing()
	s.Learners = m.raft.GetLearners()
	s.Removed = m.removed
	s.Addresses = m.addresses
	if next := m.raft.GetLearnersNext(); len(next) > 0 { // a voter that a joint change demotes stays a member
		s.Learners = slices.Concat(s.Learners, next)
	}
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
	for _, l := range g.last.nodes {
		// A standby's state has the registrations of the primary's nodes, not those of this cluster.
		if !g.standby && l.incarnation > 0 && !slices.Contains(g.registrations, l.node) {
			g.registrations = append(g.registrations, l.node)
		}
	}
	if g.err != nil {
		s.Error = g.err.Error()
	}
	if notify := g.env.opts.Observer.Changed; notify != nil && s.differs(&before) {
		notify()
	}
}

// differs reports whether a field has changed for which Observer.Changed is called.
func (s *Status) differs(old *Status) bool {
	return s.Applied != old.Applied || s.Leader != old.Leader || s.Term != old.Term ||
		s.Role != old.Role || s.Standby != old.Standby || s.Error != old.Error ||
		!slices.Equal(s.Voters, old.Voters) || !slices.Equal(s.Learners, old.Learners)
}

func (g *Group) roleName() string {
	switch {
	case g.role == raft.StateLeader:
		return "leader"
	case g.remote() && !g.system():
		return "remote"
	case g.members.learner(g.env.self):
		return "learner"
	case g.role == raft.StateFollower:
		return "follower"
	}
	return "candidate"
}

// followers returns the leader's record of every other member's progress.
func (g *Group) followers() []progress {
	var ps []progress
	g.raw.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		if id != g.env.self {
			ps = append(ps, progress{node: id, voter: kind == raft.ProgressTypePeer, match: p.Match})
		}
	})
	return ps
}

// seen reports whether a node has ever registered, as far as this node has applied. Safe from any
// goroutine.
func (g *Group) seen(node uint64) bool {
	g.statusLock.Lock()
	defer g.statusLock.Unlock()
	return slices.Contains(g.registrations, node)
}
