package placement

import (
	"cmp"
	"slices"
)

// roomPercent is the disk usage below which a node takes any replica. The gap to DiskPercentMax
// keeps a replica from returning to the node that it has just relieved.
const roomPercent = 70

// state is a Cluster prepared for planning. Its counts include the moves in progress, as if those
// had ended.
type state struct {
	nodes   []*node  // sorted by id
	groups  []*group // sorted by id
	byID    map[uint64]*node
	classes [][]*node // the nodes that can take replicas; those of a class have the same cost
	manual  bool
	planned []Move
}

type node struct {
	Node
	zone int  // the zone's number, or 0 without a zone
	lost bool // down for too long, or no longer a member

	replicas, leaders int      // these count only data groups
	groups            []*group // the data groups in which the node votes
	moves             int
	copying           bool // the node is the origin or target of a replica move
	paused            bool // the node has recently transferred a leadership
}

func (n *node) up() bool      { return n.Down == 0 }
func (n *node) busy() bool    { return n.moves >= NodeMovesMax }
func (n *node) leaving() bool { return n.lost || n.emptying() }
func (n *node) usable() bool  { return n.up() && !n.leaving() }
func (n *node) full() bool    { return n.percentWith(0) >= DiskPercentMax }

// emptying reports whether the operator wants the node to have no replicas.
func (n *node) emptying() bool { return n.Draining || n.Weight <= 0 }

func (n *node) percentWith(bytes uint64) int {
	if n.DiskSize == 0 {
		return 0
	}
	return int((float64(n.DiskUsed) + float64(bytes)) * 100 / float64(n.DiskSize))
}

type group struct {
	Group
	rule                *rule
	voters, learners    []*node // sorted by id
	leader              *node
	moving              bool
	departing, arriving *node // the origin and target of the group's replica move
	paused              bool  // the group's leadership was recently transferred
}

func (g *group) system() bool { return g.ID == SystemGroup }

// changeable reports whether a move may begin in the group.
func (g *group) changeable() bool {
	return !g.moving && g.leader != nil && g.leader.up() && quorate(g.voters)
}

// without returns the voters except n.
func (g *group) without(n *node) []*node {
	rest := make([]*node, 0, len(g.voters)+1)
	for _, v := range g.voters {
		if v != n {
			rest = append(rest, v)
		}
	}
	return rest
}

func quorate(voters []*node) bool { return count(voters, (*node).up) > len(voters)/2 }

func count[T any](items []T, test func(T) bool) (n int) {
	for _, item := range items {
		if test(item) {
			n++
		}
	}
	return n
}

func newState(c Cluster) *state {
	s := &state{byID: make(map[uint64]*node, len(c.Nodes)), manual: c.Manual}
	zones := s.addNodes(c)
	s.addGroups(c, zones)
	for _, m := range c.Moves {
		s.project(m)
	}
	for _, m := range slices.Concat(c.Moves, c.Recent) {
		if g := s.group(m.Group); g != nil && m.Kind == Leader {
			g.paused, s.node(m.From).paused = true, true
		}
	}
	s.classify()
	return s
}

// addNodes adds the cluster's nodes to the planner's state, numbers their zones, and returns the
// zones' names by number.
func (s *state) addNodes(c Cluster) []string {
	for _, n := range c.Nodes {
		s.byID[n.ID] = &node{Node: n, lost: n.Down >= cmp.Or(c.ReplaceAfter, ReplaceAfter)}
		s.nodes = append(s.nodes, s.byID[n.ID])
	}
	slices.SortFunc(s.nodes, byID)
	zones := []string{""}
	for _, n := range s.nodes {
		if n.zone = slices.Index(zones, n.Zone); n.zone < 0 {
			n.zone = len(zones)
			zones = append(zones, n.Zone)
		}
	}
	return zones
}

func byID(a, b *node) int { return cmp.Compare(a.ID, b.ID) }

func (s *state) addGroups(c Cluster, zones []string) {
	rules := map[string]*rule{}
	all := make([]group, len(c.Groups))
	for i, in := range c.Groups {
		g := &all[i]
		g.Group, g.voters = in, s.resolve(in.Voters)
		if g.system() {
			g.rule = newRule(Rule{Replicas: s.systemVoters()}, zones)
			g.Bytes = 0
		} else {
			if rules[in.Rule] == nil {
				rules[in.Rule] = newRule(c.Rules.Named(in.Rule), zones)
			}
			g.rule, g.learners = rules[in.Rule], s.resolve(in.Learners)
		}
		if slices.Contains(in.Voters, in.Leader) {
			g.leader = s.node(in.Leader)
		}
		s.groups = append(s.groups, g)
	}
	slices.SortFunc(s.groups, func(a, b *group) int { return cmp.Compare(a.ID, b.ID) })
	for _, g := range s.dataGroups() {
		for _, n := range g.voters {
			n.replicas++
			n.groups = append(n.groups, g)
		}
		if g.leader != nil {
			g.leader.leaders++
		}
	}
}

// systemVoters returns how many voters the system group should have. Lost nodes count, so that an
// outage does not change the number.
func (s *state) systemVoters() int {
	if len(s.nodes)-count(s.nodes, (*node).emptying) >= 5 {
		return 5
	}
	return 3
}

// staying returns the nodes that are meant to hold replicas, whether or not they are up.
func (s *state) staying() []*node { return slices.DeleteFunc(slices.Clone(s.nodes), (*node).emptying) }

// replaced reports whether the node that replaces n can hold replicas.
func (s *state) replaced(n *node) bool { return s.node(n.ReplacedBy).usable() }

func (s *state) dataGroups() []*group {
	if len(s.groups) > 0 && s.groups[0].system() {
		return s.groups[1:]
	}
	return s.groups
}

func (s *state) classify() {
	s.classes = nil
	index := map[[2]int]int{}
	for _, n := range s.nodes {
		if !n.usable() {
			continue
		}
		key := [2]int{n.zone, number(n.full())}
		if _, ok := index[key]; !ok {
			index[key] = len(s.classes)
			s.classes = append(s.classes, nil)
		}
		s.classes[index[key]] = append(s.classes[index[key]], n)
	}
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// node returns the node with an id. An id that is not a member's gives a node that is marked as
// lost.
func (s *state) node(id uint64) *node {
	if s.byID[id] == nil {
		s.byID[id] = &node{Node: Node{ID: id, Weight: 1, Down: ReplaceAfter}, lost: true}
	}
	return s.byID[id]
}

func (s *state) resolve(ids []uint64) []*node {
	nodes := make([]*node, len(ids))
	for i, id := range ids {
		nodes[i] = s.node(id)
	}
	slices.SortFunc(nodes, byID)
	return nodes
}

func (s *state) group(id uint64) *group {
	i, ok := slices.BinarySearchFunc(s.groups, id, func(g *group, id uint64) int { return cmp.Compare(g.ID, id) })
	if !ok {
		return nil
	}
	return s.groups[i]
}

// project adds a move in progress to the nodes' counts, as if its remaining steps were done.
func (s *state) project(m Move) {
	g := s.group(m.Group)
	if g == nil {
		return
	}
	g.moving = true
	from, to := s.node(m.From), s.node(m.To)
	for _, n := range []*node{from, to} {
		if n.up() { // a node that is down does no work, and must not slow its own replacement
			n.moves++
			n.copying = n.copying || m.Kind != Leader
		}
	}
	switch {
	case g.system():
	case m.Kind == Leader:
		if g.leader != nil {
			g.leader.leaders--
		}
		to.leaders++
	default:
		g.departing = from
		g.arriving = to
		if slices.Contains(g.voters, from) {
			from.replicas--
		}
		from.DiskUsed -= min(from.DiskUsed, g.Bytes)
		if !slices.Contains(g.voters, to) {
			to.replicas++
			to.DiskUsed += g.Bytes
		}
	}
}

// start plans a move, unless one of its nodes is busy. from or to may be nil.
func (s *state) start(g *group, kind Kind, from, to *node, reason string) {
	m := Move{Group: g.ID, Kind: kind, Reason: reason}
	if from != nil {
		m.From = from.ID
	}
	if to != nil {
		m.To = to.ID
	}
	if s.node(m.From).busy() || s.node(m.To).busy() {
		return
	}
	wasFull := [2]bool{s.node(m.From).full(), s.node(m.To).full()}
	s.planned = append(s.planned, m)
	s.project(m)
	if kind == Leader {
		from.paused = true
	}
	if wasFull != [2]bool{s.node(m.From).full(), s.node(m.To).full()} {
		s.classify()
	}
}
