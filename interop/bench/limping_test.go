package bench

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	// namingGoal is the time within which the status must name a limping part. The rates are measured from then on.
	namingGoal = 30 * time.Second
	rateTime   = 10 * time.Second
	// firstGroup is added to a node's id to get the group id of its process.
	firstGroup = 60_000

	wrongMTU = "meta length > 1400"
)

func randomLoss(percent int) string { return fmt.Sprint("numgen random mod 100 < ", percent) }

// victim is the node of either broker that begins to limp.
type victim struct {
	harness.Process
	path     harness.Path
	slowDisk func(time.Duration) (stop func())
}

// limp is a fault that slows a node down.
type limp struct {
	name    string
	problem string // what the status must name
	begin   func(*testing.T, victim) (stop func())
}

func starved(runs, period time.Duration) func(*testing.T, victim) func() {
	return func(_ *testing.T, v victim) func() { return harness.Starve(v, runs, period) }
}

func dropping(condition string) func(*testing.T, victim) func() {
	return func(t *testing.T, v victim) func() { return harness.DropPackets(t, v.path, condition) }
}

func syncing(delay time.Duration) func(*testing.T, victim) func() {
	return func(_ *testing.T, v victim) func() { return v.slowDisk(delay) }
}

var (
	leaderLimps = []limp{
		{"cpu", "cpu-starved", starved(50*time.Millisecond, 500*time.Millisecond)},
		{"narrow", "network-slow", dropping("limit rate over 125000 bytes/second")},
		{"loss", "network-slow", dropping(randomLoss(10))},
		{"disk", "disk-slow", syncing(400 * time.Millisecond)},
		{"mtu", "node-silent", dropping(wrongMTU)},
	}
	standbyLimps = []limp{
		{"cpu", "standby-slow", starved(50*time.Millisecond, 500*time.Millisecond)},
		{"disk", "standby-slow", syncing(400 * time.Millisecond)},
		{"loss", "standby-slow", dropping(randomLoss(15))},
	}
	singleLimps = []limp{
		{"cpu", "cpu-starved", starved(100*time.Millisecond, 1600*time.Millisecond)},
		{"disk", "disk-slow", syncing(1500 * time.Millisecond)},
	}
)

// TestLimpingParts measures how soon the status names a part that half works, and what publishers notice of it. It needs
// root, and runs only with -measure.
func TestLimpingParts(t *testing.T) {
	if !*measuring || !wanted("limping") || !harness.InNamespace(t) {
		return
	}
	harness.UseEthernetPackets(t)
	run := func(name string, measure func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			measure(t)
		})
	}
	if *withRabbit {
		t.Run("RabbitMQ", limpAtRabbitMQ) // alone, because its start takes much processor time
	}
	for _, l := range leaderLimps {
		run("leader-"+l.name, l.atLeader)
	}
	for _, l := range standbyLimps {
		run("standby-"+l.name, l.atStandby)
	}
	for _, l := range singleLimps {
		run("single-"+l.name, l.atSingleNode)
	}
	run("all-paths-loss", loseOnAllPaths)
	run("quorum-with-leader", func(t *testing.T) { loseQuorum(t, true) })
	run("quorum-without-leader", func(t *testing.T) { loseQuorum(t, false) })
}

func victimOf(t *testing.T, n *harness.Node, path harness.Path) victim {
	return victim{n, path, func(delay time.Duration) func() {
		stop, how, err := n.SlowDisk(delay)
		must(t, err)
		t.Log(how)
		return stop
	}}
}

// leaderAndFollowers returns the nodes of a cluster with one data group, beginning with its leader.
func leaderAndFollowers(t *testing.T, c *harness.Cluster) []*harness.Node {
	groups, err := c.Node(1).Groups(t.Context())
	must(t, err)
	i := int(groups[1].Leader) - 1
	if i < 0 {
		t.Fatal("the data group has no leader")
	}
	return slices.Concat(c.Members()[i:], c.Members()[:i])
}

func startThreeNodes(t *testing.T) (members []*harness.Node, peers []string) {
	c := harness.Start(t, harness.Options{
		Nodes: 3, Direct: true, Args: []string{"--groups", "1"},
		Wrap: func(n *harness.Node) []string { return harness.InGroup(firstGroup + n.ID) },
	})
	members = leaderAndFollowers(t, c)
	for _, n := range members {
		peers = append(peers, n.Peer)
	}
	return members, peers
}

// atLeader has one publisher at each of three nodes. That of the leader is behind a sidecar.
func (l limp) atLeader(t *testing.T) {
	members, peers := startThreeNodes(t)
	leader := members[0]
	v := victimOf(t, leader, harness.Path{Listeners: peers[:1], Group: firstGroup + leader.ID, Dials: peers[1:]})
	sidecar := harness.StartSidecar(t, leader.AMQP)
	l.measure(t, v, members[1], fmt.Sprint("understudy@", leader.ID), sidecar.URL(), members[1].URL(), members[2].URL())
}

func (l limp) atStandby(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Direct: true, Args: []string{"--groups", "1"}})
	must(t, p.RequireSync(t.Context(), "block"))
	primary := p.Source.Node(1)
	l.measure(t, victimOf(t, p.Standby.Node(1), harness.Path{Listeners: []string{primary.Link}}), primary, "", primary.URL())
}

func (l limp) atSingleNode(t *testing.T) {
	n := harness.Start(t, harness.Options{}).Node(1)
	l.measure(t, victimOf(t, n, harness.Path{}), n, "understudy@1", n.URL())
}

// measure requires that the observer names the fault's problem at a node in time, and no other slow part.
func (l limp) measure(t *testing.T, v victim, observer *harness.Node, node string, urls ...string) {
	publishers := startPacedPublishers(t, urls...)
	began := time.Now()
	stop := l.begin(t, v)
	seen := watchProblems(t, observer, began, namingGoal+rateTime)
	stop()
	publishers.report(t, began)
	want := strings.TrimSpace(l.problem + " " + node)
	if after, named := seen[want]; !named || after > namingGoal {
		t.Errorf("the status has not named %s within %v", want, namingGoal)
	}
	for _, other := range slowParts(seen) {
		if other != want {
			t.Errorf("the status has named a wrong part: %s", other)
		}
	}
	publishers.wantNoLoss(t, observer)
}

// watchProblems returns the time until each problem's first appearance, by its id and node.
func watchProblems(t *testing.T, n *harness.Node, began time.Time, lasts time.Duration) map[string]time.Duration {
	seen := map[string]time.Duration{}
	for ; time.Since(began) < lasts; time.Sleep(500 * time.Millisecond) {
		problems, err := n.Problems(t.Context())
		must(t, err)
		for _, p := range problems {
			key := strings.TrimSpace(p.ID + " " + p.Node)
			if _, known := seen[key]; !known {
				seen[key] = time.Since(began)
				t.Logf("after %.0f s: %s: %s. %s", seen[key].Seconds(), key, p.What, p.Why)
			}
		}
	}
	return seen
}

func slowParts(seen map[string]time.Duration) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(seen)), func(key string) bool {
		return !strings.Contains(key, "-slow") && !strings.Contains(key, "-starved")
	})
}

func loseOnAllPaths(t *testing.T) {
	members, peers := startThreeNodes(t)
	publishers := startPacedPublishers(t, members[0].URL(), members[1].URL(), members[2].URL())
	terms := func() uint64 {
		groups, err := members[0].Groups(t.Context())
		must(t, err)
		return groups[1].Term
	}
	before, began := terms(), time.Now()
	stop := harness.DropPackets(t, harness.Path{Listeners: peers}, randomLoss(20))
	seen := watchProblems(t, members[1], began, 3*namingGoal)
	t.Logf("%d elections", terms()-before)
	stop()
	publishers.report(t, began)
	for _, part := range slowParts(seen) {
		if part != "network-slow" {
			t.Errorf("the status has blamed one node: %s", part)
		}
	}
	publishers.wantNoLoss(t, members[1])
}

// limpAtRabbitMQ harms the first of three nodes, which leads the queues that are declared there.
func limpAtRabbitMQ(t *testing.T) {
	r := harness.StartRabbitMQs(t, 3)
	r[0].Wrap = harness.InGroup(firstGroup)
	r[0].Kill9()
	r[0].Start()
	v := victim{r[0], harness.Path{Listeners: []string{r[0].Peer}, Group: firstGroup, Dials: []string{r[1].Peer, r[2].Peer}}, r[0].SlowDisk}
	for _, l := range leaderLimps {
		t.Run(l.name, func(t *testing.T) {
			publishers := startPacedPublishers(t, r[0].URL, r[1].URL, r[2].URL)
			began := time.Now()
			stop := l.begin(t, v)
			time.Sleep(namingGoal + rateTime)
			stop()
			publishers.report(t, began)
		})
	}
}

// loseQuorum kills two of a protected primary's three nodes. A sidecar is connected to the third.
func loseQuorum(t *testing.T, leaderSurvives bool) {
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: append(witness, "--groups", "1")})
	must(t, p.Protect(3*time.Second)) // the default
	members := leaderAndFollowers(t, p.Source)
	if !leaderSurvives {
		slices.Reverse(members)
	}
	publishers := startPacedPublishers(t, harness.StartSidecar(t, members[0].AMQP).URL())
	began := time.Now()
	members[1].Kill9()
	members[2].Kill9()
	time.Sleep(namingGoal)
	publishers.stop()
	t.Logf("longest pause: %.1f s", publishers.all[0].longestPause(began, time.Now()).Seconds())
	publishers.wantNoLoss(t, p.Standby.Node(1))
}
