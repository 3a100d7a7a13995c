package placement

import (
	"flag"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

var (
	long = flag.Bool("long", false, "simulate 250 nodes and 4,000 groups, and more small clusters")
	only = flag.Uint64("seed", 0, "run only this seed, and log its moves")
)

// eachSeed runs a test with seeds from 1, and prints how to repeat a failure.
func eachSeed(t *testing.T, short, full uint64, test func(*testing.T, uint64)) {
	first, last := uint64(1), short
	if *long {
		last = full
	}
	if *only != 0 {
		first, last = *only, *only
	}
	for seed := first; seed <= last; seed++ {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			t.Fatalf("go test ./cmd/internal/cluster/placement -run %s -long=%v -seed %d", t.Name(), *long, seed)
		}
	}
}

const simulatedRules = `{
	"eu":     {"vhosts": "^eu-", "zones": ["a", "b", "c"], "leaders": ["a", "b"]},
	"five":   {"vhosts": "^five-", "replicas": 5},
	"single": {"vhosts": "^single-", "replicas": 1}}`

var simulatedZones = []string{"a", "b", "c", "d", "e"}

func (w *world) addRandomNode() {
	w.addNode(simulatedZones[int(w.lastNode)%len(simulatedZones)], []int{1, 1, 1, 1, 1, 2, 2, 0}[w.random.IntN(8)])
}

func (w *world) addRandomGroup() {
	w.addGroup([]string{"", "", "", "", "", "", "", "eu", "five", "single"}[w.random.IntN(10)])
}

// disturb applies one random event, such as a node's failure, to the simulated cluster. An
// operator's request is applied only if it passes validation.
func (w *world) disturb(nodes int) {
	n := &w.Nodes[w.random.IntN(len(w.Nodes))]
	switch event := w.random.IntN(100); {
	case event < 15:
		n.Down += tick
	case event < 17:
		for i := range w.Nodes {
			w.Nodes[i].Down += tick * time.Duration(number(w.Nodes[i].Zone == n.Zone))
		}
	case event < 35:
		for i := range w.Nodes {
			w.Nodes[i].Down *= time.Duration(w.random.IntN(2))
		}
	case event < 50 && len(w.Nodes) < nodes:
		w.addRandomNode()
	case event < 58:
		n.Draining = !n.Draining && CheckDrain(w.Cluster, n.ID) == nil
	case event < 66 && len(w.Nodes) > nodes*9/10:
		w.tryToRemove(n.ID)
	case event < 72:
		n.DiskUsed, n.DiskSize = uint64(50+w.random.IntN(50)), 100
	}
}

func (w *world) tryToRemove(id uint64) {
	if CheckRemove(w.Cluster, id) != nil {
		return
	}
	for _, g := range w.Groups {
		if slices.Contains(g.Voters, id) && !w.quorate(except(g.Voters, id)) {
			w.t.Fatalf("the removal of node %d is allowed, and costs the quorum of %+v", id, g)
		}
	}
	w.removeNode(id)
}

// checkOrder fails the test if the plan depends on the order of the input.
func (w *world) checkOrder() {
	c := w.Cluster
	c.Nodes, c.Groups, c.Moves = shuffled(w, c.Nodes), shuffled(w, c.Groups), shuffled(w, c.Moves)
	for i := range c.Groups {
		c.Groups[i].Voters = shuffled(w, c.Groups[i].Voters)
	}
	if a, b := Plan(w.Cluster), Plan(c); !reflect.DeepEqual(a, b) {
		w.t.Fatalf("the plan depends on the order of its input:\n%v\n%v", a, b)
	}
}

func shuffled[T any](w *world, items []T) []T {
	items = slices.Clone(items)
	w.random.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return items
}

// checkRules fails the test unless every group is placed as its rule says.
func (w *world) checkRules() {
	w.t.Helper()
	if unmet := Unmet(w.Cluster); len(unmet) > 0 {
		w.t.Fatalf("unmet rules: %v", unmet)
	}
	for _, g := range w.Groups {
		r, zones := w.Rules.Named(g.Rule), map[string]bool{}
		if g.ID == SystemGroup {
			r.Replicas = 5
		}
		for _, id := range g.Voters {
			n := w.node(id)
			zones[n.Zone] = true
			if n.Down > 0 || n.Draining || n.Weight == 0 || (len(r.Zones) > 0 && !slices.Contains(r.Zones, n.Zone)) {
				w.t.Fatalf("%+v has a voter on %+v", g, *n)
			}
		}
		if len(g.Voters) != r.Replicas || len(zones) != r.Replicas || len(g.Learners) > 0 {
			w.t.Fatalf("%+v is in the zones %v, and needs %d", g, zones, r.Replicas)
		}
		if len(r.Leaders) > 0 && !slices.Contains(r.Leaders, w.node(g.Leader).Zone) {
			w.t.Fatalf("%+v has its leader on %+v", g, *w.node(g.Leader))
		}
	}
}

// Nodes come, go and fail, and groups are added, while moves are in progress. The simulated cluster
// checks every move. Once the events stop, the moves must end with all rules met and the load even.
func TestNoMoveCostsAQuorumAndMovesEndBalanced(t *testing.T) {
	nodes := 30
	groups := 150
	ticks := 300
	if *long {
		nodes = 250
		groups = 4000
		ticks = 1000
	}
	eachSeed(t, 3, 1, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, simulatedRules)
		w.Nodes[0].Zone = simulatedZones[0]
		for len(w.Nodes) < nodes*3/4 {
			w.addRandomNode()
		}
		for i := range ticks {
			for len(w.Groups) <= min(groups, 2*groups*(i+1)/ticks) {
				w.addRandomGroup()
			}
			w.disturb(nodes)
			if i%25 == 0 {
				w.checkOrder()
			}
			w.step()
		}
		disturbed := w.started
		for len(w.Nodes) < nodes {
			w.addRandomNode()
		}
		for i := range w.Nodes {
			w.Nodes[i].Down, w.Nodes[i].DiskUsed = 0, 0
		}
		for _, zone := range simulatedZones {
			w.addNode(zone, 1) // so that the rules can be met whatever has happened
		}
		start := w.now
		w.settle()
		t.Logf("%d moves amid events, then %d in %v; %d of those copied a replica, %d to a node that it had left",
			disturbed, w.started, w.now-start, w.copied, w.returned)
		w.checkRules()
		replicas, leaders := w.counts()
		for _, zone := range simulatedZones { // the rules load the zones unequally
			inZone := func(n Node) bool { return n.Zone == zone }
			w.checkShares("replicas", replicas, 1.5, inZone)
			w.checkShares("leaders", leaders, 1.5, inZone)
		}
		if w.returned > w.copied/50 {
			t.Errorf("%d of %d replicas went back to a node that they had left", w.returned, w.copied)
		}
	})
}

// The moves also end in a cluster that stays damaged, where rules cannot be met.
func TestMovesEndInAnyState(t *testing.T) {
	eachSeed(t, 150, 3000, func(t *testing.T, seed uint64) {
		w, nodes := newWorld(t, seed, simulatedRules), 3+int(seed%12)
		for len(w.Nodes) < nodes*3/4 {
			w.addRandomNode()
		}
		for range 15 {
			w.addRandomGroup()
			w.disturb(nodes)
			w.disturb(nodes)
			w.step()
		}
		w.settle()
		if w.started > 100 {
			t.Errorf("%d moves for %d groups", w.started, len(w.Groups))
		}
	})
}

// After nodes join, each has its share within 1, no replica goes back, and hardly more replicas
// move than the new nodes need.
func TestJoiningNodesGetTheirSharesWithFewMoves(t *testing.T) {
	eachSeed(t, 150, 2000, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, `{}`)
		for range 2 + w.random.IntN(5) {
			w.addNode("", 1)
		}
		for range 1 + w.random.IntN(40) {
			w.addGroup("")
		}
		w.settle()
		old := w.lastNode
		for range 1 + w.random.IntN(6) {
			w.addNode("", 1)
		}
		w.settle()
		replicas, leaders := w.counts()
		w.checkShares("replicas", replicas, 1, anyNode)
		w.checkShares("leaders", leaders, 1, anyNode)
		needed := 2 // the system group's further voters
		for id := old + 1; id <= w.lastNode; id++ {
			needed += replicas[id]
		}
		if w.returned > 0 || w.copied > needed+needed/10 {
			t.Errorf("%d replicas moved and %d of them went back; the new nodes needed %d", w.copied, w.returned, needed)
		}
	})
}

func TestThreeNodesMoveOnlyLeadersAndOneForEachNodeInAPause(t *testing.T) {
	eachSeed(t, 50, 500, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, `{}`)
		w.addNode("", 1)
		w.addNode("", 1)
		w.Groups[0].Voters = []uint64{1, 2, 3}
		for id := range 1 + w.random.Uint64N(20) {
			w.Groups = append(w.Groups, Group{ID: id + 1, Voters: []uint64{1, 2, 3}, Leader: 1 + w.random.Uint64N(1+seed%3)})
		}
		last, seen := map[uint64]time.Duration{}, map[uint64]bool{}
		for busy := true; busy; {
			_, before := w.counts()
			started := w.started
			busy = w.step()
			for _, m := range w.Moves[len(w.Moves)-(w.started-started):] {
				at, again := last[m.From]
				if m.Kind != Leader || (again && w.now-at < Pause) || seen[m.Group] || 3*before[m.From] <= len(w.Groups)-1 {
					t.Fatalf("at %v: %v; the node's last transfer was at %v, and the leaders are %v", w.now, m, at, before)
				}
				last[m.From], seen[m.Group] = w.now, true
			}
		}
		_, leaders := w.counts()
		w.checkShares("leaders", leaders, 0.99, anyNode)
	})
}

// A replica that has relieved a full disk neither returns nor fills its new disk.
func TestDisksThatFillWithReplicasEndTheirMoves(t *testing.T) {
	eachSeed(t, 100, 2000, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, `{}`)
		for range 3 + w.random.IntN(4) {
			w.addNode("", 1)
		}
		for range 12 {
			w.addGroup("")
			w.group(w.lastGroup).Bytes = 1 + w.random.Uint64N(150)
		}
		for i := range w.Nodes {
			w.Nodes[i].DiskSize = 600 + w.random.Uint64N(1000)
		}
		for _, g := range w.Groups {
			for _, id := range g.Voters {
				w.node(id).DiskUsed += g.Bytes
			}
		}
		if moves := Preview(w.Cluster); len(moves) > 50 {
			t.Fatalf("%d moves, such as %v", len(moves), moves[40:50])
		}
	})
}

func BenchmarkPlan(b *testing.B) {
	for _, zones := range []int{1, 2, 3, 7, NodesMax} {
		var c Cluster
		for id := range uint64(NodesMax) {
			c.Nodes = append(c.Nodes, Node{ID: id + 1, Zone: fmt.Sprint(int(id) % zones), Weight: 1})
		}
		for id := range uint64(GroupsMax) {
			first := id * 7 % 200 // the last 54 nodes are new
			c.Groups = append(c.Groups, Group{ID: id, Voters: []uint64{first + 1, first + 2, first + 3}, Leader: first + 1})
		}
		b.Run(fmt.Sprint(zones, " zones"), func(b *testing.B) {
			for b.Loop() {
				Plan(c)
			}
		})
	}
}
