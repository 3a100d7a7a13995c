package mover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// movesMax bounds the moves in progress in a cluster.
	movesMax = 64
	// cancelAfter is how long a move's target may be down, while it is not yet a voter, before the
	// move is cancelled.
	cancelAfter  = 30 * time.Second
	pollInterval = 5 * time.Second
)

// lead does the work of the system group's leader: it plans, cancels moves, and adds groups.
func (s *Service) lead(ctx context.Context, v *view) error {
	p := &s.planner
	if time.Now().Before(p.due) && v.revision == p.revision && len(v.Founding) == 0 {
		return p.result
	}
	p.due = time.Now().Add(task.UntilTick(ctx, planInterval))
	p.revision = v.revision
	err := s.planOnce(ctx, v)
	p.result = cmp.Or[error](err, task.After(planInterval))
	if err == nil && !s.set.Leads(groups.System) {
		return nil
	}
	return p.result // the leader's plan also depends on time, disks and unreachable nodes
}

// planner remembers the latest plan, so that a busy cluster plans once in each planInterval.
type planner struct {
	due, polled time.Time
	revision    uint64
	result      error
}

func (s *Service) planOnce(ctx context.Context, v *view) error {
	c := s.cluster(v)
	s.placed.Store(!c.Manual || slices.ContainsFunc(c.Nodes, func(n placement.Node) bool { return n.Draining }))
	if !s.set.Leads(groups.System) {
		return nil
	}
	if s.Placed() && time.Since(s.planner.polled) > pollInterval {
		s.poll(ctx)
		s.planner.polled = time.Now()
	}
	err := s.tendGroups(ctx, v)
	draft := *v
	if draft.state = decode(v.stored); !s.plan(&draft) {
		return err
	}
	return errors.Join(err, s.change(ctx, func(v *view) error {
		s.plan(v)
		return nil
	}))
}

// plan forgets former members, reviews the moves in progress and starts new ones. It reports
// whether it has changed v.
func (s *Service) plan(v *view) (changed bool) {
	removed := s.set.Status(groups.System).Removed
	nodes := len(v.Nodes)
	before := slices.Clone(v.Moves)
	maps.DeleteFunc(v.Nodes, func(id uint64, _ member) bool { return slices.Contains(removed, id) })
	c := s.cluster(v)
	v.Moves = v.Moves[:0]
	for _, m := range before {
		if next, keep := review(c, m, time.Since(time.UnixMilli(m.Since))); keep {
			v.Moves = append(v.Moves, next)
		}
	}
	if s.announced(v) && v.rulesErr == nil { // otherwise zones or rules are missing from c
		for _, m := range placement.Plan(c) {
			if len(v.Moves) < movesMax {
				v.start(m)
			}
		}
	}
	return len(v.Nodes) != nodes || !slices.Equal(before, v.Moves)
}

// announced reports whether every reachable voter of the system group has recorded its placement
// settings, such as zone and weight.
func (s *Service) announced(v *view) bool {
	return !slices.ContainsFunc(s.set.Status(groups.System).Voters, func(id uint64) bool {
		return v.Nodes[id].Weight == 0 && s.contacts.Down(id) == 0
	})
}

func (st *state) start(m placement.Move) {
	st.Moves = append(st.Moves, intent{
		Group:  m.Group,
		Kind:   m.Kind,
		From:   m.From,
		To:     m.To,
		Reason: m.Reason,
		Since:  time.Now().UnixMilli(),
	})
}

// review cancels a replica move that cannot finish, or drops it if there is nothing to undo.
func review(c placement.Cluster, m intent, age time.Duration) (next intent, keep bool) {
	if m.Group >= uint64(len(c.Groups)) {
		return m, true
	}
	g := c.Groups[m.Group]
	node := func(id uint64) placement.Node {
		if i := slices.IndexFunc(c.Nodes, func(n placement.Node) bool { return n.ID == id }); i >= 0 {
			return c.Nodes[i]
		}
		return placement.Node{Down: c.ReplaceAfter}
	}
	lost := func(id uint64) bool { return node(id).Down >= c.ReplaceAfter }
	to := node(m.To)
	timeout := min(cancelAfter, c.ReplaceAfter)
	votes := slices.Contains(g.Voters, m.To)
	down := to.Down >= timeout
	unusable := down || to.Draining
	if votes { // only the destination ends such a move, and its drain waits for that
		unusable = down && to.Draining
	}
	switch {
	case m.Cancelled: // the system group's leader completes the cancellation
	case m.Kind == placement.Leader:
		return m, to.Down == 0 && age < cancelAfter
	case m.To != 0 && (unusable || lost(m.To)):
		m.Cancelled = true
	case (votes || m.To == 0) && !slices.Contains(g.Voters, m.From) && !c.Manual && age > timeout:
		// Only the removal of the old replica is left, which can wait long for a standby. The move is
		// dropped if lost voters need replacing, and the planner removes the old replica afterwards.
		return m, !slices.ContainsFunc(c.Groups, func(g placement.Group) bool { return slices.ContainsFunc(g.Voters, lost) })
	}
	return m, true
}
