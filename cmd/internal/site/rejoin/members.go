package rejoin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/replication"
)

// Members adds nodes to the cluster and promotes them. *mover.Service implements it.
type Members interface {
	AddMember(ctx context.Context, id uint64, address string, proxy bool) error
	PromoteMember(ctx context.Context, id uint64) error
	// Balancing reports whether replicas are placed automatically, and Planned whether the cluster
	// is also large enough for that.
	Balancing() bool
	Planned() bool
	IsProxy(id uint64) bool
}

const (
	// firstVoters is the number of nodes that get every group before the planner takes over.
	firstVoters = 3
	// arrivalTimeout is how long a newly added node counts towards firstVoters while it is
	// unreachable.
	arrivalTimeout = 10 * time.Second
)

// missingMembers returns the members of this node's plan that have not run in the new cluster or
// still need a vote, unless an operator has removed them.
func (s *Service) missingMembers() (ids []uint64) {
	var started []core.NodeAddress
	s.groups.TryView(groups.System, func(m *core.Machine) { started = m.Addresses() })
	statuses := s.groups.Statuses()
	for _, id := range slices.Sorted(maps.Keys(s.joined.Plan.Members)) {
		hasRun := slices.ContainsFunc(started, func(a core.NodeAddress) bool { return a.Node == id })
		if (!hasRun || s.needsVote(statuses, id)) && !slices.Contains(statuses[groups.System].Removed, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// needsVote reports whether a node must be promoted, because the planner does not do that.
func (s *Service) needsVote(statuses []replication.Status, id uint64) bool {
	if !slices.Contains(statuses[groups.System].Voters, id) {
		return !s.o.Members.Planned() && !slices.Contains(s.joined.Plan.Proxies, id)
	}
	return slices.ContainsFunc(statuses, func(g replication.Status) bool { return slices.Contains(g.Learners, id) })
}

// addMembers adds the plan's other nodes as learners, and promotes those that have caught up. The
// leader of the system group does it.
func (s *Service) addMembers(ctx context.Context) {
	if s.joined == nil || !s.groups.Leads(groups.System) || s.o.Ready() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	members, plan := s.o.Members, s.joined.Plan
	for _, id := range s.missingMembers() {
		var err error
		switch proxy := slices.Contains(plan.Proxies, id); {
		case s.added[id].IsZero() && (proxy || !s.crowded()):
			if err = members.AddMember(ctx, id, plan.Members[id], proxy); err == nil {
				s.added[id] = time.Now()
			}
		case s.groups.Node().Reachable(id) && s.needsVote(s.groups.Statuses(), id):
			err = members.PromoteMember(ctx, id)
		}
		if err != nil {
			s.log.Debug("a node has not joined the rejoined cluster yet", "node", id, "error", err)
		}
	}
}

// crowded reports whether further nodes should wait for the planner, and not get every group.
func (s *Service) crowded() bool {
	arriving := slices.DeleteFunc(s.groups.Members(), func(id uint64) bool {
		gone := !s.groups.Node().Reachable(id) && time.Since(s.added[id]) > arrivalTimeout
		return gone || slices.Contains(s.joined.Plan.Proxies, id)
	})
	return s.joined.Plan.Balance && !s.o.Members.Planned() && len(arriving) >= firstVoters
}
