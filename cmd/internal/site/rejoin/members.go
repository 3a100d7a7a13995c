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
	// firstVoters is the number of rejoining nodes that get a replica of every group. Automatic
	// placement decides for the later ones.
	firstVoters = 3
	// arrivalTimeout is how long a newly added node may be unreachable before another takes its place
	// among the first nodes, which get every group.
	arrivalTimeout = 10 * time.Second
)

// missingMembers returns the nodes that are to rejoin and have not run in the new cluster or must
// still become voters, unless an operator has removed them.
func (s *Service) missingMembers() (ids []uint64) {
	var started []core.NodeAddress
	s.groups.TryView(groups.System, func(m *core.View) { started = m.Addresses() })
	statuses := s.groups.Statuses()
	for _, id := range slices.Sorted(maps.Keys(s.joined.Plan.Members)) {
		hasRun := slices.ContainsFunc(started, func(a core.NodeAddress) bool { return a.Node == id })
		if (!hasRun || s.needsVote(statuses, id)) && !slices.Contains(statuses[groups.System].Removed, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// needsVote reports whether the rejoin must make a node a voter, because automatic placement will
// not.
func (s *Service) needsVote(statuses []replication.Status, id uint64) bool {
	if !slices.Contains(statuses[groups.System].Voters, id) {
		return !s.o.Members.Planned() && !slices.Contains(s.joined.Plan.Proxies, id)
	}
	return slices.ContainsFunc(statuses, func(g replication.Status) bool { return slices.Contains(g.Learners, id) })
}

// addMembers adds the other rejoining nodes as learners, and promotes those that have caught up.
// The system group's leader does it, and so does the first node, because a leader with a new volume has no plan.
func (s *Service) addMembers(ctx context.Context) {
	if s.joined == nil || (!s.groups.Leads(groups.System) && s.joined.Plan.First != s.groups.Self()) || s.o.Ready() != nil {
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

// crowded reports whether enough nodes have rejoined that further ones should wait for automatic
// placement, instead of getting a replica of every group.
func (s *Service) crowded() bool {
	arriving := slices.DeleteFunc(s.groups.Members(), func(id uint64) bool {
		gone := !s.groups.Node().Reachable(id) && time.Since(s.added[id]) > arrivalTimeout
		return gone || slices.Contains(s.joined.Plan.Proxies, id)
	})
	return s.joined.Plan.Balance && !s.o.Members.Planned() && len(arriving) >= firstVoters
}
