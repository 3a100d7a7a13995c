package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// compareLeaders orders voters by their fitness to lead the group, best first.
func (g *group) compareLeaders(a, b *node) int {
	return cmp.Or(
		number(a.Slow)-number(b.Slow),
		number(g.rule.leads[b.zone])-number(g.rule.leads[a.zone]),
		number(a.full())-number(b.full()),
		taking(a.leaders, a).compare(taking(b.leaders, b)),
		byID(a, b))
}

// successor returns the best other voter to lead the group, or nil.
func (s *state) successor(g *group) (best *node) {
	for _, n := range g.voters {
		if n != g.leader && n.usable() && (best == nil || g.compareLeaders(n, best) < 0) {
			best = n
		}
	}
	return best
}

func (s *state) drainLeader(g *group) {
	if !g.leader.emptying() {
		return
	}
	if to := s.successor(g); to != nil {
		s.start(g, Leader, g.leader, to, g.leader.whyEmptying())
	}
}

// returnLeader moves a leader into a zone that the rule has for leaders.
func (s *state) returnLeader(g *group) {
	if g.paused || g.rule.leads[g.leader.zone] {
		return
	}
	if to := s.successor(g); to != nil && g.rule.leads[to.zone] && g.mayLead(to) {
		s.start(g, Leader, g.leader, to, fmt.Sprintf("rule %s wants the leader in zone %s", g.rule.Name, to.Zone))
	}
}

// mayLead reports whether n is as fit to lead as the group's leader, apart from its load.
// A node that is slow, or whose disk runs full, gives its leaderships away, and must not get them back.
func (g *group) mayLead(n *node) bool {
	return n.usable() && !n.Slow && (g.rule.leads[n.zone] || !g.rule.leads[g.leader.zone]) && (!n.full() || g.leader.full())
}

// balanceLeaders evens the leaders of the data groups. It leaves out nodes whose replicas are
// moving, because their shares of the leaders are about to change, and slow nodes, which have none.
func (s *state) balanceLeaders() {
	var origins []*node
	// loadMin becomes the lowest load that any node would have when it gains a leadership. It starts
	// at infinity.
	loadMin := load{1, 0}
	leaders := 0
	weight := 0
	for _, n := range s.nodes {
		if n.usable() && !n.copying && !n.Slow {
			origins = append(origins, n)
			leaders += n.leaders
			weight += n.Weight
			if takes := taking(n.leaders, n); takes.compare(loadMin) < 0 {
				loadMin = takes
			}
		}
	}
	slices.SortStableFunc(origins, func(a, b *node) int { return giving(b.leaders, b).compare(giving(a.leaders, a)) })
	// waiting reserves the nodes to which a more loaded node will transfer a leadership once the pause
	// after its last move has ended. A node that is within its share gives up a leadership only if the
	// rules keep the more loaded nodes from doing so.
	waiting, first := map[*node]load{}, true
	for _, from := range origins {
		gives := giving(from.leaders, from)
		if gives.compare(loadMin) <= 0 || (!first && from.leaders*weight <= leaders*from.Weight) {
			continue
		}
		path := from.pathToLessLoaded()
		if len(path) == 0 {
			continue
		}
		first = false
		to := path[0].to
		if other, ok := waiting[to]; ok && other.compare(gives) > 0 {
			continue
		}
		if slices.ContainsFunc(path, transfer.blocked) {
			waiting[to] = gives
			continue
		}
		reason := fmt.Sprintf("node %d leads %s and node %d leads %d", from.ID, plural(from.leaders, "group"), to.ID, to.leaders)
		for _, t := range path {
			s.start(t.group, Leader, t.group.leader, t.to, reason)
		}
	}
}

// transfer hands a group's leadership to one of its voters.
type transfer struct {
	group *group
	to    *node
}

func (t transfer) blocked() bool {
	return t.group.paused || t.group.leader.paused || t.group.leader.moves > 0 || t.to.busy()
}

// pathToLessLoaded returns the shortest chain of transfers, last first, that takes a leadership
// from n and gives one to a less loaded node. A chain is needed where n shares no group with such a
// node; the nodes in between keep their counts.
func (n *node) pathToLessLoaded() (path []transfer) {
	gives := giving(n.leaders, n)
	via := map[*node]*group{n: nil}
	for level := []*node{n}; len(level) > 0; {
		var next []*node
		for _, from := range level {
			next = from.reach(via, next)
		}
		if level = next; len(level) == 0 {
			break
		}
		to := slices.MinFunc(level, func(a, b *node) int {
			return cmp.Or(taking(a.leaders, a).compare(taking(b.leaders, b)), byID(a, b))
		})
		if taking(to.leaders, to).compare(gives) < 0 {
			for ; to != n; to = via[to].leader {
				path = append(path, transfer{via[to], to})
			}
			break
		}
	}
	return path
}

// reach appends the nodes that n can hand a leadership to and that via does not have yet, and notes
// in via the best group for each.
func (n *node) reach(via map[*node]*group, reached []*node) []*node {
	for _, g := range n.groups {
		if g.leader != n || !g.changeable() {
			continue
		}
		for _, to := range g.voters {
			known, seen := via[to]
			switch {
			case to.copying || !g.mayLead(to):
			case !seen:
				via[to] = g
				reached = append(reached, to)
			case known != nil && known.leader == n &&
				cmp.Or(number(g.paused)-number(known.paused), cmp.Compare(g.Traffic, known.Traffic)) < 0:
				via[to] = g
			}
		}
	}
	return reached
}
