package simulation

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestHealthyNodesServeBesideOneThatGetsOnlySmallPackets(t *testing.T) {
	type fault struct{ atLeader, outward, inward bool }
	faults := map[string]fault{
		"leader": {true, true, true}, "from the leader": {true, true, false}, "to the leader": {true, false, true},
		"follower": {false, true, true},
	}
	runCases(t, faults, func(w *World, f fault) {
		s, pauses := w.addSiteOfGroups("a", 3, 1), w.Random("starts")
		for _, n := range s.Nodes { // nodes that tick at the same instant split the vote in one run of eight, which closes the clients
			n.Start()
			time.Sleep(Between(pauses, 5*time.Millisecond, 45*time.Millisecond))
		}
		w.AwaitReady()
		time.Sleep(5 * time.Second)
		struck := s.awaitLeaderOf(1)
		if !f.atLeader {
			struck = struck.neighbour()
		}
		healthy := struck.neighbour()
		client := healthy.openClient("")
		client.declare("classic", "work")
		var directions [][2][]string
		if f.outward {
			directions = append(directions, [2][]string{{struck.Name}, peersOf(struck)})
		}
		if f.inward {
			directions = append(directions, [2][]string{peersOf(struck), {struck.Name}})
		}
		repair := dropLargePackets(w, directions...)
		var longest time.Duration
		for range 40 {
			began := time.Now()
			client.store("work", strings.Repeat("x", 4000))
			longest = max(longest, time.Since(began))
			time.Sleep(500 * time.Millisecond)
		}
		w.wantWithin("a confirm at a healthy node", longest, 7*time.Second)
		namer := healthy
		if !f.inward {
			namer = struck
		}
		w.Must("ask the health checks", errors.Join(
			struck.shows("/health/ready", false), healthy.shows("/health/ready", true), namer.shows("/api/problems", true, "MTU"),
		))
		repair()
		w.AwaitReady()
		struck.storeWork(1)
	})
}

func TestTwoNodesAvoidALossyLinkBetweenThemWhileAThirdCanRelay(t *testing.T) {
	runCases(t, map[string]bool{"the link is repaired": true, "the third node is lost": false}, func(w *World, repaired bool) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		stopBalancing(w)
		a, b, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		makeLeader(a, 0)
		makeLeader(b, 1)
		repair := inTurn(w.Network.LosePackets(a.Name, b.Name, 0.2, 1), w.Network.LosePackets(b.Name, a.Name, 0.2, 2))
		defer repair()
		time.Sleep(slowDiskBound)
		client := a.openClient("")
		client.declare("classic", "work")
		for range 20 {
			w.wantWithin("a confirm", client.confirmTime("work"), 100*time.Millisecond)
			w.Must("ask the nodes", errors.Join(
				a.shows("/health/ready", true), b.shows("/health/ready", true),
				third.shows("/api/problems", true, memberName(a)+" and "+memberName(b)+" cannot reach each other"),
			))
			time.Sleep(2 * time.Second)
		}
		if repaired {
			repair()
			w.Check(Healthy)
			return
		}
		defer w.Network.Partition([]string{third.Name}, peersOf(third))()
		time.Sleep(10 * time.Second)
		w.Await("the two nodes serve", a.admitsClient)
	})
}

func TestALeaderWithAWrongMTUReleasesItsClientsSoon(t *testing.T) {
	Run(t, 1, func(w *World) {
		leader := startSiteOfGroups(w, 3, 1).awaitLeaderOf(1)
		client := leader.openClient("")
		client.declare("classic", "work")
		closed := client.conn.NotifyClose(make(chan *amqp.Error, 1))
		defer dropLargePackets(w, [2][]string{{leader.Name}, peersOf(leader)})()
		began := time.Now()
		client.send("work", strings.Repeat("x", 4000))
		nextFrom(w, "the close", closed)
		w.wantWithin("the release", time.Since(began), 5*time.Second)
	})
}

func TestTheStandbyTakesOverFromASiteThatAnswersAndCommitsNothing(t *testing.T) {
	hang := func(nodes []*Node) func() {
		(&Site{Nodes: nodes}).delayLogSyncs(40 * time.Second)
		return func() { (&Site{Nodes: nodes}).delayLogSyncs(0) }
	}
	faults := map[string]func(*Site) (end func()){
		"all disks hang": func(s *Site) func() { return hang(s.Nodes) },
		"the followers' disks hang": func(s *Site) func() {
			leader := s.awaitLeaderOf(1)
			return hang([]*Node{leader.neighbour(), leader.neighbour().neighbour()})
		},
		"only small packets pass": func(s *Site) func() { return dropLargePackets(s.world, [2][]string{Names(s.Nodes), Names(s.Nodes)}) },
	}
	runCases(t, faults, func(w *World, strike func(*Site) func()) {
		p := addLinkedSites(w, 3, 1, 1).withMemoryStore().start().protect()
		client := p.primary.contact().openClient("")
		client.declare("classic", "work")
		client.store("work", "a job")
		end := strike(p.primary)
		began := time.Now()
		client.send("work", strings.Repeat("x", 4000))
		w.Await("the standby serves", p.standby.contact().admitsClient)
		w.wantWithin("the failover", time.Since(began), 20*time.Second)
		for _, n := range p.primary.Nodes {
			w.Must("ask the former primary", n.shows("/health/active", false))
		}
		wantBodies(p.standby.contact().openClient(""), "work", []string{"a job"})
		end()
		time.Sleep(40 * time.Second) // the hanging syncs end
	})
}

func TestTheStandbyTakesOverAlthoughTheSystemLeaderHasNoReplicaOfTheGroupThatHangs(t *testing.T) {
	const hang = 40 * time.Second
	runCases(t, map[string]int{"the followers' disks hang": 1, "all voters' disks hang": 0}, func(w *World, spared int) {
		p := addLinkedSites(w, 5, 1, 1).withMemoryStore()
		p.primary.replaceQuickly()
		p.start().protect()
		contact := p.primary.contact()
		voters := contact.awaitLayout(threeAmong(p.primary.Nodes))[0].Voters
		stopBalancing(w)
		system := mustGet[[]api.Group](contact, "/api/groups")[0].Voters
		if len(system) != 5 {
			w.Errorf("the system group would lose its quorum too: its voters are %v", system)
		}
		var replicas []*Node
		for _, id := range voters {
			replicas = append(replicas, p.primary.Nodes[id-1])
		}
		makeLeader(p.primary.Nodes[onlyIn(system, voters)[0]-1], 0)
		makeLeader(replicas[0], 1)
		p.awaitProtection()
		client := replicas[0].openClient("")
		client.declare("classic", "work")
		client.store("work", "a job")
		(&Site{Nodes: replicas[spared:]}).hangDisks(hang)
		began := time.Now()
		client.send("work", "another job")
		w.Await("the standby serves", p.standby.contact().admitsClient)
		w.wantWithin("the failover", time.Since(began), 20*time.Second)
		wantBodies(p.standby.contact().openClient(""), "work", []string{"a job"})
		time.Sleep(hang)
	})
}

// hangDisks makes every sync of the site's nodes wait for a time, and not only those of the log.
func (s *Site) hangDisks(length time.Duration) {
	end := time.Now().Add(length)
	for _, n := range s.Nodes {
		n.disk.FailWith(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSync {
				time.Sleep(time.Until(end))
			}
			return nil
		})
	}
}

func TestAPrimaryWhoseDisksHangReleasesItsClientsUnlessTheStandbysHangToo(t *testing.T) {
	const hang = 30 * time.Second
	runCases(t, map[string]bool{"at the primary": false, "at both sites": true}, func(w *World, both bool) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start().protect()
		client := p.primary.contact().openClient("")
		client.declare("classic", "work")
		time.Sleep(Between(w.Random("phase"), time.Second, 10*time.Second))
		p.primary.hangDisks(hang)
		if both {
			p.standby.hangDisks(hang)
		}
		client.send("work", "a job")
		time.Sleep(20 * time.Second)
		if client.IsClosed() == both {
			w.Errorf("after 20 seconds, the client is closed: %v", client.IsClosed())
		}
		w.Must("ask the primary", p.primary.contact().shows("/health/active", false))
		time.Sleep(hang)
		if both {
			p.staysStandby(10 * time.Second)
		}
	})
}

func TestANodeReleasesItsClientsIfTheDisksOfTheOtherVotersHang(t *testing.T) {
	const hang = 30 * time.Second
	type fault struct {
		hanging  []int // 0 is the leader
		client   int
		released bool
	}
	faults := map[string]fault{
		"both followers": {[]int{1, 2}, 0, true}, "the leader and a follower": {[]int{0, 1}, 2, true},
		"one follower": {[]int{1}, 0, false}, "shared storage": {[]int{0, 1, 2}, 0, false},
	}
	runCases(t, faults, func(w *World, f fault) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		leader := s.awaitLeaderOf(1)
		nodes := []*Node{leader, leader.neighbour(), leader.neighbour().neighbour()}
		n := nodes[f.client]
		client := n.openClient("")
		client.declare("classic", "work")
		for _, i := range f.hanging {
			(&Site{Nodes: nodes[i : i+1]}).hangDisks(hang)
		}
		client.send("work", "a job")
		time.Sleep(15 * time.Second)
		if client.IsClosed() != f.released {
			w.Errorf("after 15 seconds, the client is closed: %v", client.IsClosed())
		}
		if f.released {
			w.Must("ask the health checks", errors.Join(n.shows("/health/ready", false), n.shows("/health/active", false)))
		}
		time.Sleep(hang)
		w.AwaitReady()
		n.storeWork(1)
	})
}

func TestALeaderKeepsItsTermWhileItsFollowersDisksAreOnlySlow(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		stopBalancing(w)
		leader := s.awaitLeaderOf(1)
		client := leader.openClient("")
		client.declare("classic", "work")
		_, before := leader.leadersAndTerms()
		followers := &Site{Nodes: []*Node{leader.neighbour(), leader.neighbour().neighbour()}}
		followers.delayLogSyncs(7 * time.Second)
		for range 40 {
			client.send("work", "a job")
			time.Sleep(time.Second)
		}
		if _, after := leader.leadersAndTerms(); after[1] != before[1] || client.IsClosed() {
			w.Errorf("the term has gone from %d to %d, and the client is closed: %v", before[1], after[1], client.IsClosed())
		}
		followers.delayLogSyncs(0)
		client.store("work", "a job")
	})
}

func TestSlowDisksAtThePrimaryCauseNoFailover(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).withMemoryStore().start().protect()
		client := p.primary.contact().openClient("")
		client.declare("classic", "work")
		p.primary.delayLogSyncs(2 * time.Second)
		for range 15 {
			client.store("work", "a job")
		}
		p.primary.delayLogSyncs(0)
		p.staysStandby(10 * time.Second)
	})
}

func TestLeadersAndSidecarsLeaveANodeWithANarrowLink(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		slow := s.awaitLeaderOf(1)
		healthy := slow.neighbour()
		application := startBehindSidecar("app", []*Node{slow}, false, false).channel
		_, err := application.QueueDeclare("work", true, false, false, false, nil)
		w.Must("declare the queue", errors.Join(err, application.Confirm(false)))
		sent := 0
		publish := func() time.Duration {
			began := time.Now()
			pending, err := application.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: make([]byte, 4000)})
			w.Must("publish", err)
			if !pending.Wait() {
				w.Errorf("the application has noticed the move")
			}
			sent++
			return time.Since(began)
		}
		for _, peer := range peersOf(slow) {
			w.Cleanup(w.Network.LimitBandwidth(slow.Name, peer, 16<<10))
		}
		for began := time.Now(); time.Since(began) < slowDiskBound; {
			time.Sleep(50*time.Millisecond - publish())
		}
		w.wantWithin("a confirm behind the sidecar", publish(), 20*time.Millisecond)
		w.Must("ask the nodes", errors.Join(
			healthy.shows("/api/problems", true, "Slow network at "+memberName(slow)),
			slow.shows("/health/ready", false, "network is slow"), healthy.shows("/health/ready", true),
		))
		if q, err := application.QueueDeclarePassive("work", true, false, false, false, nil); err != nil || q.Messages != sent {
			w.Errorf("the queue has %d of %d messages (error: %v)", q.Messages, sent, err)
		}
	})
}

func TestTheStandbyLeavesANodeWithANarrowLink(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).withMemoryStore().start().protect()
		standby := p.standby.contact()
		source := mustGet[api.Link](standby, "/api/link").Groups[1].SourceNode
		slow := p.primary.Nodes[slices.Index(p.primary.LinkAddresses(), source)]
		stopBalancing(w)
		healthy := slow.neighbour()
		makeLeader(slow, 1) // so that it has data for all other nodes, which then find it slow
		client := healthy.openClient("")
		client.declare("classic", "work")
		for _, peer := range append(peersOf(slow), standby.Name) {
			w.Cleanup(w.Network.LimitBandwidth(slow.Name, peer, 16<<10))
		}
		body := strings.Repeat("x", 4000)
		for began := time.Now(); time.Since(began) < slowDiskBound; time.Sleep(50 * time.Millisecond) {
			client.store("work", body)
		}
		began := time.Now()
		client.store("work", body)
		w.wantWithin("a confirm at a healthy node", time.Since(began), 50*time.Millisecond)
	})
}

func TestAStandbysNodeThatIsCutOffFromThePrimaryReportsNoLagOfItsSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 3, 1).withMemoryStore().start().protect()
		blind := p.standby.awaitLeaderOf(0)
		defer w.Network.Partition([]string{blind.Name}, Names(p.primary.Nodes))()
		time.Sleep(20 * time.Second)
		for _, n := range p.standby.Nodes {
			problems := mustGet[[]api.Problem](n, "/api/problems")
			reassures := func(x api.Problem) bool { return x.Next == nil && strings.Contains(x.Why, "The standby is current") }
			if !slices.ContainsFunc(problems, reassures) {
				w.Errorf("the problems at %s are %+v", n.Name, problems)
			}
		}
		if got := mustGet[api.Protection](blind, protectionPath).Summary; !strings.HasPrefix(got, "This node does not reach") {
			w.Errorf("the node says: %s", got)
		}
	})
}

func TestTheStatusNamesASlowStandbyButNotItsDistance(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start().protect()
		primary := p.primary.contact()
		w.Network.SetDelay(primary.Name, p.standby.contact().Name, 120*time.Millisecond)
		client := primary.openClient("")
		client.declare("classic", "work")
		for _, step := range []struct {
			sync time.Duration
			slow bool
		}{{0, false}, {400 * time.Millisecond, true}, {0, false}} {
			p.standby.delayLogSyncs(step.sync)
			for began := time.Now(); time.Since(began) < slowDiskBound; {
				client.store("work", "a job")
			}
			problems := mustGet[[]api.Problem](primary, "/api/problems")
			if slices.ContainsFunc(problems, func(x api.Problem) bool { return x.ID == api.ProblemStandbySlow }) != step.slow {
				w.Errorf("with syncs of %v at the standby, the problems are %+v", step.sync, problems)
			}
			waits := mustGet[[]api.Node](primary, "/api/nodes")[0].ConfirmWaits
			matches := func(x api.ConfirmWait) bool { return x.Part == "standby" && x.Millis >= 120 && x.Slow == step.slow }
			if !slices.ContainsFunc(waits, matches) {
				w.Errorf("with syncs of %v at the standby, the waits are %+v", step.sync, waits)
			}
		}
		w.Must("read the metrics", primary.shows("/metrics", true, `understudy_confirm_wait_seconds_bucket{part="standby",le="0.064"} 0`))
	})
}
