package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// slowDiskBound is the time within which every node must show that a disk has become slow or fast.
	slowDiskBound = 30 * time.Second
	// balancingTime is longer than two rounds of either way of balancing the leaders.
	balancingTime = 70 * time.Second
)

// slowDown makes each sync of the nodes take between a quarter of limit and limit.
func slowDown(limit time.Duration, nodes ...*Node) (repair func()) {
	set := func(limit time.Duration) {
		for _, n := range nodes {
			n.world.Eventf("each sync of %s takes up to %v", n.Name, limit)
			n.slowSyncs.Store(int64(limit))
		}
	}
	set(limit)
	repair = func() { set(0) }
	nodes[0].world.Cleanup(repair)
	return repair
}

// awaitSlowDisks waits until every node of the site names exactly the given nodes as slow.
func (s *Site) awaitSlowDisks(slow ...*Node) {
	s.world.t.Helper()
	var want []string
	for _, n := range slow {
		want = append(want, memberName(n))
	}
	began := time.Now()
	s.world.Await(fmt.Sprint("the slow disks are those of ", want), func() error {
		time.Sleep(time.Second) // a status is costly
		for _, n := range s.Nodes {
			var named []string
			for _, p := range mustGet[[]api.Problem](n, "/api/problems") {
				if p.ID == api.ProblemDiskSlow {
					named = append(named, p.Node)
				}
			}
			slices.Sort(named)
			if !slices.Equal(named, want) {
				return fmt.Errorf("%s names %v", n.Name, named)
			}
		}
		return nil
	})
	s.world.wantWithin("showing the slow disks", time.Since(began), slowDiskBound)
}

// leadersAndTerms returns the leader and the term of each group, as the node knows them.
func (n *Node) leadersAndTerms() (leaders, terms []uint64) {
	for _, g := range mustGet[[]api.Group](n, "/api/groups") {
		leaders = append(leaders, g.Leader)
		terms = append(terms, g.Term)
	}
	return leaders, terms
}

// awaitLeading waits until the node leads a group, or until it leads none.
func (n *Node) awaitLeading(leads bool) {
	n.world.t.Helper()
	n.world.Await(fmt.Sprintf("%s leads a group: %v", n.Name, leads), func() error {
		time.Sleep(time.Second)
		if leaders, _ := n.leadersAndTerms(); slices.Contains(leaders, 0) || slices.Contains(leaders, n.Config.NodeID) != leads {
			return fmt.Errorf("the leaders are %v", leaders)
		}
		return nil
	})
}

// staysWithoutLeaderships fails the run if the node gets a leadership within balancingTime. The node
// would give that up again at once, so its log is the evidence.
func (n *Node) staysWithoutLeaderships() {
	elected := fmt.Sprintf(" leader=%d term=", n.Config.NodeID)
	before := n.timesLogged(elected)
	time.Sleep(balancingTime)
	if got := n.timesLogged(elected) - before; before == 0 || got > 0 {
		n.world.Errorf("%s has become a leader %d times before it was avoided, and %d times since", n.Name, before, got)
	}
}

// confirmTime returns the longest time that a few confirms take.
func (c scriptedClient) confirmTime(queue string) (longest time.Duration) {
	for range 5 {
		began := time.Now()
		c.store(queue, "a job")
		longest = max(longest, time.Since(began))
	}
	return longest
}

// Package replication balances the leaders of three equal nodes, and the planner those of four.
func TestANodeWithASlowDiskLeadsNothingAndGetsNoNewClientsUntilItRecovers(t *testing.T) {
	runCases(t, map[string]int{"three nodes": 3, "four nodes": 4}, func(w *World, nodes int) {
		s := startSiteOfGroups(w, nodes, 5)
		s.contact().awaitLayout()
		slow := s.awaitLeaderOf(1)
		near := slow.openClient("")
		near.declare("classic", "work")
		far := slow.neighbour().openClient("")

		repair := slowDown(time.Second, slow)
		near.confirmTime("work") // the cluster is idle from here on
		s.awaitSlowDisks(slow)
		slow.awaitLeading(false)
		w.wantWithin("a confirm at a healthy node", far.confirmTime("work"), 200*time.Millisecond)
		w.Must("ask the health checks", errors.Join(
			slow.shows("/health/ready", false, "disk is slow"), slow.shows("/health/active", false, "disk is slow"),
			slow.shows("/health/ready?slow=200", true), slow.shows("/health/live", true),
			slow.shows("/api/problems", true, "leaves its leaderships"), slow.shows("/metrics", true, `problem="disk-slow"`),
			slow.neighbour().shows("/health/active", true), slow.neighbour().shows("/health/may-stop", true),
			shown{problem: api.ProblemDiskSlow, alert: "DiskSlow"}.inAlertRule(),
		))
		slow.staysWithoutLeaderships()
		near.store("work", "from a client that has stayed")

		repair()
		s.awaitSlowDisks()
		w.Must("ask the health check", slow.shows("/health/active", true))
		slow.awaitLeading(true)
	})
}

func TestNodesOnOneSlowDiskStayReadyAndKeepTheirLeaderships(t *testing.T) {
	runCases(t, map[string]int{"one node": 1, "three nodes": 3}, func(w *World, nodes int) {
		s := startSiteOfGroups(w, nodes, 1)
		c := s.contact().openClient("")
		c.declare("classic", "work")
		time.Sleep(balancingTime)
		_, before := s.contact().leadersAndTerms()

		repair := slowDown(1200*time.Millisecond, s.Nodes...)
		c.confirmTime("work")
		time.Sleep(slowDiskBound)
		s.awaitSlowDisks(s.Nodes...)
		for _, n := range s.Nodes {
			w.Must("ask the health checks", errors.Join(n.shows("/health/ready", true), n.shows("/health/active", true)))
		}
		repair()
		s.awaitSlowDisks()
		if _, after := s.contact().leadersAndTerms(); !slices.Equal(before, after) {
			w.Errorf("the terms have changed from %v to %v", before, after)
		}
	})
}

func TestAStandbyWithEquallySlowDisksKeepsItsLeadersAndProtects(t *testing.T) {
	const sync = 2500 * time.Millisecond
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 3, 1).withMemoryStore().start().protect()
		stopBalancing(w)
		client := p.primary.contact().openClient("")
		client.declare("classic", "work")
		time.Sleep(balancingTime)
		_, before := p.standby.contact().leadersAndTerms()
		leader := p.standby.awaitLeaderOf(1)
		p.standby.delayLogSyncs(sync - 200*time.Millisecond)
		(&Site{Nodes: []*Node{leader}}).delayLogSyncs(sync) // the followers drift ahead
		for range 4 {
			w.wantWithin("a confirm", client.confirmTime("work"), 2*sync+time.Second)
		}
		p.standby.delayLogSyncs(0)
		if _, after := p.standby.contact().leadersAndTerms(); !slices.Equal(before, after) {
			w.Errorf("the terms have changed from %v to %v", before, after)
		}
		for _, n := range w.Nodes() {
			if n.timesLogged("the disk does not respond")+n.timesLogged("replication is degraded") > 0 {
				w.Errorf("%s has taken a slow disk for a hanging one", n.Name)
			}
		}
	})
}

func TestANodeWhoseDiskBarelyRespondsNamesTheDisk(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		slow := s.awaitLeaderOf(1).neighbour()
		startTrafficAt([]*Node{slow.neighbour()}, "", trickle("work"))
		slowDown(5*time.Second, slow)
		refusals := 0
		for range 30 {
			time.Sleep(time.Second)
			status, body, err := slow.getText("/health/ready?slow=200")
			w.Must("ask the health check", err)
			if status == http.StatusOK {
				continue
			}
			refusals++
			if !strings.Contains(body, "disk barely responds") {
				w.Errorf("the node is not ready, and says %s", body)
			}
		}
		if refusals == 0 {
			w.Errorf("the node was always ready")
		}
		s.awaitSlowDisks(slow)
	})
}

func TestANodeIsNotReadyWhileItsDiskHangsAlthoughNoOtherCanServe(t *testing.T) {
	runCases(t, map[string]int{"one node": 1, "three nodes": 3}, func(w *World, nodes int) {
		s := startSiteOfGroups(w, nodes, 1)
		client := s.awaitLeaderOf(1).openClient("")
		client.declare("classic", "work")
		s.delayLogSyncs(20 * time.Second)
		stored := make(chan struct{})
		w.running.Go(func() {
			defer close(stored)
			client.store("work", "a job")
		})
		time.Sleep(12 * time.Second)
		for _, n := range s.Nodes {
			w.Must("ask the node", n.shows("/health/ready", false, "disk barely responds"))
		}
		s.delayLogSyncs(0)
		nextFrom(w, "the confirm", stored)
		w.AwaitReady()
	})
}
