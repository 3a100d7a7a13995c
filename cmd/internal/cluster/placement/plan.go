package placement

import (
	"fmt"
	"slices"
)

// PreviewMax bounds the moves that Preview returns.
const PreviewMax = 1000

// Plan returns the moves to start now, most urgent first. With those in progress, they are at most
// one for each group and NodeMovesMax for each reachable node.
func Plan(c Cluster) []Move {
	s := newState(c)
	if !s.manual {
		s.each(s.restore)
	}
	s.each(s.drainLeader)
	s.each(s.drain)
	if !s.manual {
		s.each(s.shrink)
		for term := costFull; term < costTerms; term++ {
			s.each(func(g *group) { s.improve(g, term) })
		}
		s.each(s.returnLeader)
		s.balanceReplicas()
		s.each(s.removeLearner)
		s.balanceLeaders()
	}
	return s.planned
}

func (s *state) each(step func(*group)) {
	for _, g := range s.groups {
		if g.changeable() {
			step(g)
		}
	}
}

// restore gives a group its number of voters on nodes that are not lost.
func (s *state) restore(g *group) {
	if i := slices.IndexFunc(g.voters, func(n *node) bool { return n.lost }); i >= 0 {
		s.evict(g, g.voters[i], fmt.Sprintf("node %d is down", g.voters[i].ID))
	} else if len(g.voters) < g.rule.Replicas {
		if best := s.target(g, nil, anyCost); best.to != nil {
			s.start(g, Add, nil, best.to, g.size())
		}
	}
}

func (g *group) size() string {
	if g.system() {
		return fmt.Sprintf("the system group has %s and should have %d", plural(len(g.voters), "voter"), g.rule.Replicas)
	}
	return fmt.Sprintf("the group has %s and rule %s asks for %d", plural(len(g.voters), "replica"), g.rule.Name, g.rule.Replicas)
}

// evict takes a voter out of its group: by replacing it, unless the group has too many, or
// has already got the voter's replacement and can get no other.
func (s *state) evict(g *group, n *node, reason string) {
	if len(g.voters) > g.rule.Replicas || (s.replaced(n) && s.onAllStaying(g)) {
		if quorate(g.without(n)) {
			s.start(g, Remove, n, nil, reason)
		}
	} else if n.busy() {
		return
	} else if best := s.target(g, n, anyCost); best.to != nil {
		s.start(g, Swap, n, best.to, reason)
	}
}

// onAllStaying reports whether every node that is meant to hold replicas is a voter of the group.
func (s *state) onAllStaying(g *group) bool {
	return !slices.ContainsFunc(s.staying(), func(n *node) bool { return !slices.Contains(g.voters, n) })
}

func (n *node) whyEmptying() string {
	if n.Draining {
		return fmt.Sprintf("node %d is draining", n.ID)
	}
	return fmt.Sprintf("node %d is a proxy", n.ID)
}

// drain takes a replica from a node that is to be empty. The node's leaders go first.
func (s *state) drain(g *group) {
	for _, n := range g.voters {
		if !g.moving && n.emptying() && (n != g.leader || s.successor(g) == nil) {
			s.evict(g, n, n.whyEmptying())
		}
	}
	for _, n := range g.learners {
		if !g.moving && n.emptying() {
			s.start(g, Remove, n, nil, n.whyEmptying())
		}
	}
}

// settled reports whether all of a group's voters are up and are meant to keep their replicas.
// Other groups get only necessary moves.
func (g *group) settled() bool { return count(g.voters, (*node).usable) == len(g.voters) }

// shrink removes the voter that a group with too many needs least.
func (s *state) shrink(g *group) {
	if len(g.voters) <= g.rule.Replicas || !g.settled() {
		return
	}
	var choices []choice
	for _, n := range g.voters {
		choices = append(choices, choice{from: n, cost: g.cost(g.without(n))})
	}
	s.start(g, Remove, slices.MinFunc(choices, g.compareChoices).from, nil, g.size())
}

// improve plans the replacement of one voter that improves a group's placement most, if it improves
// the given criterion.
func (s *state) improve(g *group, term int) {
	if len(g.voters) > g.rule.Replicas || !g.settled() {
		return
	}
	now := g.cost(g.voters)
	if now[term] == 0 {
		return
	}
	limit := now
	clear(limit[term+1:])
	var best choice
	for _, n := range g.voters {
		if c := s.target(g, n, limit); c.to != nil && (best.to == nil || g.compareChoices(c, best) < 0) {
			best = c
		}
	}
	if best.to != nil && slices.Equal(best.cost[:term], now[:term]) {
		s.start(g, Swap, best.from, best.to, g.whyBetter(best.from, term))
	}
}

func (g *group) whyBetter(from *node, term int) string {
	switch term {
	case costFull:
		return fmt.Sprintf("the disk of node %d is %d %% full", from.ID, from.percentWith(0))
	case costOutside:
		return fmt.Sprintf("node %d is outside the zones of rule %s", from.ID, g.rule.Name)
	case costNoLeader:
		return fmt.Sprintf("no replica is in a zone where rule %s wants the leader", g.rule.Name)
	}
	return fmt.Sprintf("zone %s has %d of the group's voters",
		from.Zone, count(g.voters, func(n *node) bool { return n.zone == from.zone }))
}

// removeLearner removes a replica that a dropped move, or the node's admission, has left behind.
func (s *state) removeLearner(g *group) {
	if len(g.voters) < g.rule.Replicas || !g.settled() {
		return
	}
	for _, n := range g.learners {
		if !g.moving {
			s.start(g, Remove, n, nil, fmt.Sprintf("the group has its voters and does not need the learner on node %d", n.ID))
		}
	}
}

// FirstVoters returns the voters for a new group of a rule, beginning with the best leader. They
// are fewer than the rule asks for if too few nodes can take a replica, and may be none.
func FirstVoters(c Cluster, r Rule) []uint64 {
	c.Rules = Rules{r}
	c.Moves = nil
	c.Groups = append(slices.Clip(c.Groups), Group{ID: ^uint64(0), Rule: r.Name})
	s := newState(c)
	g := s.groups[len(s.groups)-1]
	for range r.Replicas {
		if best := s.target(g, nil, anyCost); best.to != nil {
			g.voters = append(g.voters, best.to)
		}
	}
	slices.SortFunc(g.voters, g.compareLeaders)
	var ids []uint64
	for _, n := range g.voters {
		ids = append(ids, n.ID)
	}
	return ids
}

// Preview returns the moves that would follow those in progress if every move succeeded, in order,
// up to PreviewMax.
func Preview(c Cluster) []Move {
	c.Nodes = slices.Clone(c.Nodes)
	c.Groups = slices.Clone(c.Groups)
	c.Recent = nil
	var all []Move
	for len(all) < PreviewMax {
		for _, m := range c.Moves {
			c.complete(m)
		}
		c.Moves = nil
		if c.Moves = Plan(c); len(c.Moves) == 0 {
			break
		}
		all = append(all, c.Moves...)
	}
	return all[:min(len(all), PreviewMax)]
}

// complete changes the cluster as the remaining steps of a move would. It replaces the group's
// lists of members instead of modifying them.
func (c *Cluster) complete(m Move) {
	i := slices.IndexFunc(c.Groups, func(g Group) bool { return g.ID == m.Group })
	if i < 0 {
		return
	}
	g := &c.Groups[i]
	if m.Kind == Leader {
		g.Leader = m.To
		return
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		has := slices.Contains(g.Voters, n.ID) || slices.Contains(g.Learners, n.ID)
		switch {
		case g.ID == SystemGroup:
		case n.ID == m.From && has:
			n.DiskUsed -= min(n.DiskUsed, g.Bytes)
		case n.ID == m.To && !has:
			n.DiskUsed += g.Bytes
		}
	}
	involved := func(id uint64) bool { return id == m.From || id == m.To }
	g.Learners = slices.DeleteFunc(slices.Clone(g.Learners), involved)
	g.Voters = slices.DeleteFunc(slices.Clone(g.Voters), involved)
	if m.To != 0 {
		g.Voters = append(g.Voters, m.To)
	}
	if g.Leader == m.From && m.From != 0 && len(g.Voters) > 0 {
		g.Leader = slices.Min(g.Voters)
	}
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
