package placement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

func (g *group) String() string {
	if g.system() {
		return "the system group"
	}
	return fmt.Sprintf("group %d", g.ID)
}

func (s *state) member(id uint64) (*node, error) {
	if n := s.node(id); slices.Contains(s.nodes, n) {
		return n, nil
	}
	return nil, fmt.Errorf("node %d is not a member of the cluster", id)
}

// checkGroups returns the first error that check finds in a group that the node is a voter of.
func (s *state) checkGroups(id uint64, check func(*group, *node) error) error {
	n, err := s.member(id)
	if err != nil {
		return err
	}
	for _, g := range s.groups {
		if slices.Contains(g.voters, n) {
			if err := check(g, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// startFirst returns advice for an error message, which names the unreachable nodes to start.
func startFirst(nodes []*node) string {
	var down []string
	for _, n := range nodes {
		if !n.up() {
			down = append(down, fmt.Sprint(n.ID))
		}
	}
	if len(down) == 1 {
		return "start node " + down[0] + " first"
	}
	return "start nodes " + strings.Join(down, ", ") + " first"
}

func (g *group) checkQuorum() error {
	if quorate(g.voters) {
		return nil
	}
	return fmt.Errorf("%v has no quorum, so its members cannot change: %s", g, startFirst(g.voters))
}

// checkWithout returns an error if the group cannot lose the voter n.
func (g *group) checkWithout(n *node) error {
	switch rest := g.without(n); {
	case len(rest) == 0 && g.system():
		return fmt.Errorf("node %d is the last voter of the system group: add another node first", n.ID)
	case len(rest) == 0:
		return fmt.Errorf("node %d has the last copy of %v: drain the node first", n.ID, g)
	case !quorate(rest):
		return fmt.Errorf("without node %d, only %d of %s of %v would be reachable, which is no quorum: %s",
			n.ID, count(rest, (*node).up), plural(len(rest), "voter"), g, startFirst(rest))
	}
	return g.checkQuorum()
}

// CheckRemove returns an error if removing a node from the cluster would cost a group its quorum or
// its last copy.
func CheckRemove(c Cluster, id uint64) error {
	return newState(c).checkGroups(id, (*group).checkWithout)
}

// CheckDrain returns an error if the other nodes cannot take all of a node's replicas now. A drain
// never leaves a group with fewer replicas than it has and its rule asks for, except that a
// replacement takes back the replica that the new node has added.
func CheckDrain(c Cluster, id uint64) error {
	c.Nodes = slices.Clone(c.Nodes)
	for i := range c.Nodes {
		c.Nodes[i].Draining = c.Nodes[i].Draining || c.Nodes[i].ID == id
	}
	s := newState(c)
	usable := count(s.nodes, (*node).usable)
	staying := s.staying()
	remedy := func(nodesNeeded int) string {
		if len(staying) < nodesNeeded { // starting the unreachable nodes would not suffice
			return "add a node first"
		}
		return startFirst(staying) + ", or add a node"
	}
	replicas := 0
	for _, g := range s.dataGroups() {
		replicas += min(len(g.voters), g.rule.Replicas)
	}
	return s.checkGroups(id, func(g *group, n *node) error {
		needed := min(len(g.voters), g.rule.Replicas)
		if s.replaced(n) {
			needed = min(needed, len(staying))
		}
		switch {
		case usable == 0 && !g.system():
			return fmt.Errorf("node %d has the last copy of %v, and no other node can take it: %s", id, g, remedy(max(needed, 1)))
		case usable < needed:
			return fmt.Errorf("%v needs %s to protect its quorum, and without node %d only %d can hold replicas: %s",
				g, plural(needed, "node"), id, usable, remedy(needed))
		case replicas > usable*NodeReplicasMax:
			return fmt.Errorf("the other nodes cannot take the replicas of node %d, because a node holds at most %d: %s",
				id, NodeReplicasMax, remedy((replicas+NodeReplicasMax-1)/NodeReplicasMax))
		}
		return g.checkQuorum()
	})
}

// CheckMove returns an error if a move that an operator asks for cannot start now, or would cost a
// quorum or the last copy. It does not apply the rules: the planner reverts a move against them.
func CheckMove(c Cluster, m Move) error {
	s := newState(c)
	g := s.group(m.Group)
	switch {
	case g == nil:
		return fmt.Errorf("there is no group %d", m.Group)
	case !slices.Contains([]Kind{Swap, Add, Remove, Leader}, m.Kind):
		return fmt.Errorf("%.40q is not a kind of move", m.Kind)
	case (m.From == 0) != (m.Kind == Add) || (m.To == 0) != (m.Kind == Remove):
		return fmt.Errorf("a move of the kind %q cannot go from node %d to node %d", m.Kind, m.From, m.To)
	case g.moving:
		return fmt.Errorf("%v has a move in progress: wait until it has ended", g)
	}
	if err := g.checkQuorum(); err != nil {
		return err
	}
	if err := s.checkOrigin(g, m); err != nil {
		return err
	}
	if err := s.checkTarget(g, m); err != nil {
		return err
	}
	if err := s.node(m.From).checkIdle(); err != nil {
		return err
	}
	return s.node(m.To).checkIdle()
}

func (n *node) checkIdle() error {
	if n.busy() {
		return fmt.Errorf("node %d has %d moves in progress: wait until one has ended", n.ID, n.moves)
	}
	return nil
}

func (s *state) checkOrigin(g *group, m Move) error {
	switch from := s.node(m.From); {
	case m.Kind == Add, m.Kind == Remove && slices.Contains(g.learners, from):
	case !slices.Contains(g.voters, from):
		return fmt.Errorf("node %d is not a voter of %v", m.From, g)
	case m.Kind == Leader && from != g.leader:
		return fmt.Errorf("node %d is not the leader of %v", m.From, g)
	case m.Kind == Remove:
		return g.checkWithout(from)
	}
	return nil
}

func (s *state) checkTarget(g *group, m Move) error {
	if m.Kind == Remove {
		return nil
	}
	to, err := s.member(m.To)
	switch {
	case err != nil:
		return err
	case !to.up():
		return fmt.Errorf("node %d is unreachable: start it first", m.To)
	case to.emptying():
		return errors.New(to.whyEmptying() + ", so it takes no replicas and no leaders")
	case m.Kind == Leader && to == g.leader:
		return fmt.Errorf("node %d already leads %v", m.To, g)
	case m.Kind == Leader && !slices.Contains(g.voters, to):
		return fmt.Errorf("node %d is not a voter of %v: move a replica there first", m.To, g)
	case m.Kind == Leader:
	case slices.Contains(g.voters, to):
		return fmt.Errorf("node %d is already a voter of %v", m.To, g)
	case !to.accepts(g):
		return fmt.Errorf("node %d has %d replicas, which is the limit", m.To, NodeReplicasMax)
	}
	return nil
}
