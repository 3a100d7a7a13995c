package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

func notMember(id uint64) error { return fmt.Errorf("node %d is not a member of the cluster", id) }

// Planned reports whether the planner gives a new member its replicas and its vote. Otherwise the
// member waits for PromoteMember.
func (s *Service) Planned() bool {
	return s.read().balancing() && len(s.set.Status(groups.System).Voters) >= placement.TolerantVoters
}

// IsProxy reports whether a member is recorded as a proxy.
func (s *Service) IsProxy(id uint64) bool { return s.read().Nodes[id].Proxy }

// AddMember adds a node as a learner of the system group. Where every voter has every group and the
// planner is not in charge, a node that is no proxy becomes a learner of all groups. With balancing
// on, only the first three nodes do.
func (s *Service) AddMember(ctx context.Context, id uint64, address string, proxy bool) error {
	v, err := s.current(ctx)
	if err != nil {
		return err
	}
	node := s.set.Node()
	system := s.set.Status(groups.System)
	switch {
	case !isMember(system, id) && len(s.set.Members()) >= placement.NodesMax:
		return fmt.Errorf("the cluster has %d nodes, which is the limit: remove one first", placement.NodesMax)
	case proxy && slices.Contains(system.Voters, id):
		return fmt.Errorf("node %d is already a voter: choose another id for the proxy", id)
	case !proxy && !v.Nodes[id].Proxy && !s.Planned() && s.uniform(v) && !s.enoughWithout(v, id):
		return node.AddMember(ctx, id, address)
	}
	if err := node.Change(ctx, groups.System, replication.Add, id, address); err != nil || !proxy {
		return err
	}
	return s.change(ctx, func(v *view) error {
		m := v.Nodes[id]
		m.Proxy = true
		v.Nodes[id] = m
		return nil
	})
}

// enoughWithout reports whether a joining node needs no replicas yet: balancing is on, and enough
// other nodes have the data groups for the planner to take over once they are promoted. Until then,
// PromoteMember can still give the node its replicas.
func (s *Service) enoughWithout(v *view, id uint64) bool {
	g := s.set.Status(s.set.Data()[0])
	balancing := v.balancing() || (v.Balance == nil && s.o.Dir.Identity().Balance) // see announce
	return balancing && !isMember(g, id) && len(g.Voters)+len(g.Learners) >= placement.TolerantVoters
}

// PromoteMember makes a node a voter of the system group, of each group in which it is a learner,
// and of each group that has fewer reachable voters than its rule asks for.
func (s *Service) PromoteMember(ctx context.Context, id uint64) error {
	v, err := s.current(ctx)
	switch {
	case err != nil:
		return err
	case v.Nodes[id].Proxy:
		return fmt.Errorf("node %d is a proxy, which holds no replicas and has no vote: restart it with --role replica first", id)
	case v.Nodes[id].Draining:
		return fmt.Errorf("node %d is draining: end that with \"understudy nodes drain --cancel %d\" first", id, id)
	}
	if err := s.set.Node().Change(ctx, groups.System, replication.Promote, id, ""); err != nil {
		return err
	}
	for {
		pending, err := s.promoteInGroups(ctx, id)
		if err == nil && pending == 0 {
			return nil
		}
		if err != nil || !task.Sleep(ctx, stepInterval) {
			if ctx.Err() == nil {
				return err
			}
			return errors.Join(fmt.Errorf("node %d is still catching up: try again later", id), err, ctx.Err())
		}
	}
}

// promoteInGroups returns the number of data groups that still need the node's vote.
func (s *Service) promoteInGroups(ctx context.Context, id uint64) (pending int, err error) {
	var learns []uint64
	err = s.change(ctx, func(v *view) error {
		pending, learns = 0, nil
		c := s.cluster(v)
		for i, n := range c.Nodes {
			if n.ID == id {
				c.Nodes[i].Weight = max(n.Weight, 1)
			}
		}
		for _, g := range s.set.Statuses()[1:] {
			reachable := slices.DeleteFunc(slices.Clone(g.Voters), func(voter uint64) bool { return s.contacts.Down(voter) > 0 })
			add := placement.Move{Group: g.Group, Kind: placement.Add, To: id, Reason: fmt.Sprintf("node %d was promoted", id)}
			switch moving := v.moveOf(g.Group) != nil; {
			case slices.Contains(g.Voters, id), v.founds(g.Group):
			case !moving && slices.Contains(g.Learners, id):
				learns = append(learns, g.Group)
			case len(reachable) >= v.rule(g.Group).Replicas:
			case len(v.Moves) < movesMax && placement.CheckMove(c, add) == nil:
				v.start(add)
				c.Moves = append(c.Moves, add)
				fallthrough
			default:
				pending++
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	for _, group := range learns {
		if err := s.set.Node().Change(ctx, group, replication.Promote, id, ""); err != nil {
			if !s.Planned() {
				return 0, fmt.Errorf("group %d: %w", group, err)
			}
			pending++ // the planner may have retired the learner meanwhile
		}
	}
	return pending, nil
}

// RemoveMember takes a node out of the cluster, unless that costs a group its quorum or last copy.
// With force it also removes a node that is down from groups that are unavailable without it.
func (s *Service) RemoveMember(ctx context.Context, id uint64, force bool) error {
	member := slices.Contains(s.set.Members(), id)
	abandon := force && (!member || s.contacts.Down(id) > 0)
	if member && !abandon {
		if err := placement.CheckRemove(s.Cluster(), id); err != nil {
			return err
		}
	}
	all := slices.DeleteFunc(s.set.Statuses(), func(g replication.Status) bool {
		return g.Group != groups.System && s.unavailable(g) && (abandon || !isMember(g, id))
	})
	for _, g := range all {
		if err := s.set.Node().Change(ctx, g.Group, replication.Remove, id, ""); err != nil {
			return fmt.Errorf("group %d: %w", g.Group, err)
		}
	}
	return nil
}

// unavailable reports whether a group lacks a majority of reachable voters, as far as they are
// known.
func (s *Service) unavailable(g replication.Status) bool {
	members, reachable := s.set.Members(), 0
	for _, id := range g.Voters {
		if slices.Contains(members, id) && s.contacts.Down(id) == 0 {
			reachable++
		}
	}
	if len(g.Voters) == 0 {
		return g.Leader == 0
	}
	return reachable <= len(g.Voters)/2
}

// SetDraining begins to empty a node, or lets it take replicas and clients again.
func (s *Service) SetDraining(ctx context.Context, id uint64, draining bool) error {
	return s.change(ctx, func(v *view) error { return s.recordDrain(v, id, draining, 0) })
}

// DrainReplaced begins to empty a node whose successor has been promoted. Groups that are on all
// nodes then return to their former size.
func (s *Service) DrainReplaced(ctx context.Context, id, successor uint64) error {
	return s.change(ctx, func(v *view) error {
		if !slices.Contains(s.set.Members(), successor) {
			return notMember(successor)
		}
		return s.recordDrain(v, id, true, successor)
	})
}

func (s *Service) recordDrain(v *view, id uint64, draining bool, successor uint64) error {
	m := v.Nodes[id]
	switch {
	case !slices.Contains(s.set.Members(), id):
		return notMember(id)
	case m.Draining == draining && (successor == 0 || successor == m.ReplacedBy):
		return nil
	}
	m.Draining = draining
	m.ReplacedBy = successor
	v.Nodes[id] = m
	if !draining {
		return nil
	}
	return errors.Join(v.rulesErr, placement.CheckDrain(s.cluster(v), id))
}

// SetBalance turns the planner's own moves on or off. Moves in progress continue.
func (s *Service) SetBalance(ctx context.Context, on bool) error {
	return s.change(ctx, func(v *view) error {
		v.Balance = &on
		return nil
	})
}
