package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// gainPercent is by how much two nodes' loads must differ for a replica to move between them, if
// both are within one replica of their shares.
const gainPercent = 10

// balancer moves replicas from the most loaded nodes to the least loaded ones.
type balancer struct {
	*state
	origins, targets []*node
	perWeight        float64 // replicas for each unit of weight
	// reserved has the nodes to which a more loaded node is waiting to move a replica, with that
	// node's load. Without it a node near its share would give a replica now, and need one back later.
	reserved map[*node]load
}

func (s *state) balanceReplicas() {
	b := balancer{state: s}
	replicas := 0
	weight := 0
	for _, n := range s.nodes {
		if n.usable() {
			b.origins = append(b.origins, n)
			replicas += n.replicas
			weight += n.Weight
		}
	}
	b.perWeight = float64(replicas) / float64(max(weight, 1))
	b.targets = slices.Clone(b.origins)
	for range NodeMovesMax {
		b.reserved = map[*node]load{}
		slices.SortFunc(b.origins, func(x, y *node) int {
			return cmp.Or(giving(y.replicas, y).compare(giving(x.replicas, x)), byID(x, y))
		})
		before := len(s.planned)
		b.sortTargets()
		for _, from := range b.origins {
			b.relieve(from)
		}
		if len(s.planned) == before {
			return
		}
	}
}

func (b *balancer) sortTargets() {
	slices.SortFunc(b.targets, func(x, y *node) int {
		return cmp.Or(taking(x.replicas, x).compare(taking(y.replicas, y)), byID(x, y))
	})
}

func (b *balancer) share(n *node) float64 { return b.perWeight * float64(n.Weight) }

// worthwhile reports whether a move that evens the load gains enough.
func (b *balancer) worthwhile(from, to *node) bool {
	return 100*from.replicas*to.Weight >= (100+gainPercent)*to.replicas*from.Weight ||
		float64(from.replicas) > b.share(from)+1 || float64(to.replicas) < b.share(to)-1
}

// relieve moves one replica of the node from to the least loaded node that can take one. If the
// move has to wait, it reserves the equally loaded candidates, so that less loaded nodes do not
// fill them first.
func (b *balancer) relieve(from *node) {
	gives := giving(from.replicas, from)
	limit := load{}
	movable := map[*node][]*group{} // by the first node of a target's class
	for _, to := range b.targets {
		takes := taking(to.replicas, to)
		if takes.compare(gives) >= 0 || (limit.weight != 0 && takes.compare(limit) > 0) {
			return
		}
		if !b.worthwhile(from, to) {
			continue
		}
		class := b.classOf(to)
		if _, known := movable[class]; !known {
			movable[class] = from.movableTo(class)
		}
		g := pick(movable[class], from, to)
		if g == nil {
			continue
		}
		if g.moving || from.busy() || to.busy() || b.reserved[to].compare(gives) > 0 {
			limit = takes
			b.reserve(to, gives)
			continue
		}
		b.start(g, Swap, from, to, fmt.Sprintf("node %d has %s and node %d has %d, and their shares are %.1f and %.1f",
			from.ID, plural(from.replicas, "replica"), to.ID, to.replicas, b.share(from), b.share(to)))
		b.sortTargets()
		b.reserveZone(from)
		return
	}
}

func (b *balancer) reserve(to *node, gives load) {
	if b.reserved[to].compare(gives) <= 0 { // the zero load equals every other
		b.reserved[to] = gives
	}
}

// reserveZone reserves the less loaded nodes in the zone of the node from, so that it can move a
// replica to one of them in the next planning round.
func (b *balancer) reserveZone(from *node) {
	gives := giving(from.replicas, from)
	for _, to := range b.targets {
		if taking(to.replicas, to).compare(gives) >= 0 {
			return
		}
		if to.zone == from.zone {
			b.reserve(to, gives)
		}
	}
}

func (s *state) classOf(n *node) *node {
	for _, class := range s.classes {
		if class[0].zone == n.zone && class[0].full() == n.full() {
			return class[0]
		}
	}
	return n
}

// movableTo returns the groups that would be placed no worse if a node like other replaced n. It
// includes groups with a move in progress, because the balancer should wait for them.
func (n *node) movableTo(other *node) (groups []*group) {
	var voters []*node
	for _, g := range n.groups {
		if g.leader == nil || g.departing == n || !g.settled() || len(g.voters) > g.rule.Replicas {
			continue
		}
		voters = append(voters[:0], g.voters...)
		voters[slices.Index(voters, n)] = other
		if g.cost(voters).compare(g.cost(g.voters)) <= 0 {
			groups = append(groups, g)
		}
	}
	return groups
}

// pick returns the group whose replica is the cheapest to move, or nil if none can move.
func pick(groups []*group, from, to *node) (best *group) {
	for _, g := range groups {
		if g.arriving != to && to.accepts(g) && to.fits(g, from) && (best == nil || cmp.Or(
			number(g.moving)-number(best.moving),
			number(slices.Contains(best.learners, to))-number(slices.Contains(g.learners, to)),
			number(g.leader == from)-number(best.leader == from),
			cmp.Compare(g.Bytes, best.Bytes)) < 0) {
			best = g
		}
	}
	return best
}
