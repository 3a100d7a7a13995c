package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const tick = 5 * time.Second

// world is a simulated cluster. Its moves take several steps, as real ones do.
type world struct {
	Cluster
	t      *testing.T
	random *rand.Rand
	now    time.Duration
	index  map[uint64]int         // each node's position in Nodes, by id
	ended  map[Move]time.Duration // the moves in Recent
	left   map[[2]uint64]bool     // group and node of the replicas that have left since the last event

	lastNode, lastGroup       uint64
	started, copied, returned int
}

func newWorld(t *testing.T, seed uint64, rules string) *world {
	t.Helper()
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), index: map[uint64]int{},
		ended: map[Move]time.Duration{}, left: map[[2]uint64]bool{}}
	var err error
	if w.Rules, err = Parse([]byte(rules)); err != nil {
		t.Fatal(err)
	}
	w.addNode("", 1)
	w.Groups = []Group{{ID: SystemGroup, Voters: []uint64{1}, Leader: 1}}
	return w
}

func (w *world) addNode(zone string, weight int) {
	w.lastNode++
	w.index[w.lastNode] = len(w.Nodes)
	w.Nodes = append(w.Nodes, Node{ID: w.lastNode, Zone: zone, Weight: weight})
}

// removeNode takes a node out of the cluster and of every group.
func (w *world) removeNode(id uint64) {
	w.Nodes = slices.DeleteFunc(w.Nodes, func(n Node) bool { return n.ID == id })
	clear(w.index)
	for i, n := range w.Nodes {
		w.index[n.ID] = i
	}
	for i := range w.Groups {
		g := &w.Groups[i]
		g.Voters, g.Learners = except(g.Voters, id), except(g.Learners, id)
	}
}

func except(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
}

func (w *world) addGroup(rule string) {
	if voters := FirstVoters(w.Cluster, w.Rules.Named(rule)); len(voters) > 0 {
		w.lastGroup++
		w.Groups = append(w.Groups, Group{ID: w.lastGroup, Rule: rule, Voters: voters, Leader: voters[0]})
	}
}

func (w *world) node(id uint64) *Node { return &w.Nodes[w.index[id]] }

func (w *world) up(id uint64) bool {
	i, ok := w.index[id]
	return ok && w.Nodes[i].Down == 0
}

func (w *world) quorate(voters []uint64) bool { return 2*count(voters, w.up) > len(voters) }

func (w *world) group(id uint64) *Group { return &w.Groups[id] }

// step lets one tick pass, and reports whether any move is in progress or recent.
func (w *world) step() bool {
	w.now += tick
	for i := range w.Nodes {
		if w.Nodes[i].Down > 0 {
			w.Nodes[i].Down += tick
		}
	}
	w.Moves = slices.DeleteFunc(w.Moves, w.advance)
	w.Recent = slices.DeleteFunc(w.Recent, func(m Move) bool { return w.now-w.ended[m] >= Pause })
	for i := range w.Groups {
		w.elect(&w.Groups[i])
	}
	for _, m := range Plan(w.Cluster) {
		w.check(m)
		w.checkLimits(m)
		w.Moves = append(w.Moves, m)
	}
	return len(w.Moves)+len(w.Recent) > 0
}

func (w *world) elect(g *Group) {
	switch {
	case !w.quorate(g.Voters):
		g.Leader = 0
	case !w.up(g.Leader) || !slices.Contains(g.Voters, g.Leader):
		up := slices.DeleteFunc(slices.Clone(g.Voters), func(id uint64) bool { return !w.up(id) })
		g.Leader = up[w.random.IntN(len(up))]
	}
}

// after returns the voters after a move.
func after(g *Group, m Move) []uint64 {
	if m.Kind == Leader {
		return g.Voters
	}
	voters := except(except(g.Voters, m.From), m.To)
	if m.To != 0 {
		voters = append(voters, m.To)
	}
	return voters
}

// advance takes a move's next step after a random delay, and reports whether the move has ended. A
// move that a failure has made impossible is dropped, and leaves its learner behind.
func (w *world) advance(m Move) bool {
	g := w.group(m.Group)
	learns := g.ID != SystemGroup
	switch {
	case m.To != 0 && !w.up(m.To), !w.quorate(g.Voters), !w.quorate(after(g, m)):
	case w.random.IntN(3) == 0:
		return false
	case m.Kind == Leader:
		g.Leader = m.To
	case learns && m.To != 0 && !slices.Contains(g.Voters, m.To) && !slices.Contains(g.Learners, m.To):
		g.Learners = append(g.Learners, m.To)
		return false
	case slices.Contains(g.Voters, m.From) || (m.To != 0 && !slices.Contains(g.Voters, m.To)):
		g.Learners = except(g.Learners, m.To)
		if learns && slices.Contains(g.Voters, m.From) {
			g.Learners = append(g.Learners, m.From)
		}
		g.Voters = after(g, m)
		return false
	default:
		g.Learners = except(g.Learners, m.From)
	}
	w.ended[m], w.Recent = w.now, append(w.Recent, m)
	return true
}

// check fails the test if a newly planned move is unsafe.
func (w *world) check(m Move) {
	g := w.group(m.Group)
	voters, wanted := after(g, m), w.Rules.Named(g.Rule).Replicas
	if g.ID == SystemGroup {
		wanted = 3
	}
	fail := func(why string) { w.t.Fatalf("at %v: %v: %s; the group is %+v", w.now, m, why, *g) }
	switch {
	case !w.quorate(g.Voters) || !w.quorate(voters):
		fail("no quorum before or after the move")
	case len(voters) < min(len(g.Voters), wanted):
		fail("the group loses a replica that it needs")
	case m.To != 0 && (!w.up(m.To) || w.node(m.To).Draining || w.node(m.To).Weight == 0):
		fail("the target cannot take it")
	case m.To != 0 && slices.Contains(g.Voters, m.To) != (m.Kind == Leader):
		fail("the target has the wrong role")
	case m.Kind == Leader && m.From != g.Leader, m.Kind == Swap && !slices.Contains(g.Voters, m.From):
		fail("the origin has the wrong role")
	case m.Reason == "":
		fail("no reason")
	}
	w.started++
	if *only != 0 {
		w.t.Log(w.now, m)
	}
	if m.Kind == Leader {
		return
	}
	w.copied += number(m.To != 0)
	w.returned += number(w.left[[2]uint64{m.Group, m.To}])
	if slices.Contains(g.Voters, m.From) {
		w.left[[2]uint64{m.Group, m.From}] = true
	}
}

// checkLimits fails the test if a newly planned move is one too many for its group or a node.
func (w *world) checkLimits(m Move) {
	for _, id := range []uint64{m.From, m.To} {
		if w.up(id) && count(w.Moves, func(other Move) bool { return other.From == id || other.To == id }) >= NodeMovesMax {
			w.t.Fatalf("at %v: %v is one move too many for node %d", w.now, m, id)
		}
	}
	if slices.ContainsFunc(w.Moves, func(other Move) bool { return other.Group == m.Group }) {
		w.t.Fatalf("at %v: %v is the group's second move", w.now, m)
	}
}

// settle runs until nothing moves any more, and counts the moves until then.
func (w *world) settle() {
	w.t.Helper()
	w.started = 0
	w.copied = 0
	w.returned = 0
	clear(w.left)
	waiting := func(n Node) bool { return n.Down > 0 && n.Down < ReplaceAfter }
	for start := w.now; w.step() || slices.ContainsFunc(w.Nodes, waiting); {
		if w.now-start > 6*time.Hour {
			w.t.Fatalf("the moves do not end: %v", w.Moves)
		}
	}
}

// counts returns each node's replicas and leaders of data groups.
func (w *world) counts() (replicas, leaders map[uint64]int) {
	replicas, leaders = map[uint64]int{}, map[uint64]int{}
	for _, g := range w.Groups[1:] {
		leaders[g.Leader]++
		for _, id := range slices.Concat(g.Voters, g.Learners) {
			replicas[id]++
		}
	}
	return replicas, leaders
}

// checkShares fails the test unless each of the nodes has its fair share of the replicas or
// leaders, within a margin.
func (w *world) checkShares(kind string, have map[uint64]int, margin float64, among func(Node) bool) {
	w.t.Helper()
	nodes := slices.DeleteFunc(slices.Clone(w.Nodes), func(n Node) bool { return n.Down > 0 || n.Draining || !among(n) })
	sum, weight := 0, 0
	for _, n := range nodes {
		sum, weight = sum+have[n.ID], weight+n.Weight
	}
	for _, n := range nodes {
		share := float64(sum*n.Weight) / float64(max(weight, 1))
		if off := float64(have[n.ID]) - share; off > margin || off < -margin {
			w.t.Fatalf("node %d has %d %s, and its share is %.2f: %v", n.ID, have[n.ID], kind, share, have)
		}
	}
}

func anyNode(Node) bool { return true }
