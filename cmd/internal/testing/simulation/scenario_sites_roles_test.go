package simulation

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// awaitSwitchover repeats a switchover at a node until it succeeds.
func (n *Node) awaitSwitchover() {
	n.world.Await("site "+n.Site.Name+" is the primary", func() error { return switchoverCommand(n) })
}

func TestANodeThatMissesSeveralGenerationsRejoinsItsSite(t *testing.T) {
	RunVariants(t, 3, func(w *World) {
		a, b, clients := busyPair(w, 3, 1)
		late := a.Nodes[2]
		late.Kill()
		for generation := range 2 + w.seed%3 {
			[]*Site{b, a}[generation%2].Nodes[0].awaitSwitchover()
			clients.AwaitProgress()
		}
		w.AwaitProtected(&Site{Name: "of the primary", Nodes: primaryNodes(w)[:1]}) // two nodes of three are enough
		late.Start()
		w.AwaitPair()
		clients.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}

// The isolated node still answers the other site, as the primary of two generations before.
func TestANodeOfAnEarlierClusterDoesNotMisleadARejoin(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, clients := busyPair(w, 3, 1)
		stale := a.Nodes[0]
		healSite := partition(w, []string{stale.Name}, peersOf(stale))
		healLink := partition(w, []string{stale.Name}, Names(b.Nodes))
		time.Sleep(noticeTime)
		b.Nodes[0].awaitSwitchover()
		a.Nodes[2].awaitSwitchover()
		healLink()
		for _, n := range a.Nodes[1:] { // so that the stale node answers first
			w.Network.SetDelay(n.Name, b.Nodes[0].Name, 10*remoteDelay)
		}
		time.Sleep(statusDelay)
		healSite()
		w.AwaitPair()
		clients.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}

func TestASwitchoverWhoseNodeDiesLeavesOnePrimary(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b := w.AddSite("a", 3), w.AddSite("b", 1)
		ByToken(w, a, b)
		w.AwaitPair()
		// The first node will execute the switchover request. Make it a delayed follower, so that it is
		// the last to see that group 0 is fenced.
		w.Await("the second node leads", func() error {
			return request(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{ID: 2})(a.Nodes[0])
		})
		for _, peer := range peersOf(a.Nodes[0]) {
			w.Network.SetDelay(peer, a.Nodes[0].Name, 50*time.Millisecond)
		}
		w.Must("switch over", request(http.MethodPost, switchoverPath+"?wait=false", api.Switchover{})(b.Nodes[0]))
		var l api.Link
		for end := time.Now().Add(noticeTime); (l.Switch == nil || l.Switch.Step != "fencing") && time.Now().Before(end); {
			w.Must("read the state", w.Operator.Get(a.Nodes[1], "/api/link", &l))
		}
		b.Nodes[0].Kill()
		a.Nodes[0].Kill()
		a.Start()
		b.Start()
		w.AwaitPair()
		queuesIn(w, api.Vhost{}).AwaitProgress()
	})
}

func TestALeaderWithoutAPathToThePrimaryKeepsThePairProtected(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, clients := busyPair(w, 1, 3)
		partition(w, []string{standby.coordinator().Name}, Names(primary.Nodes))
		time.Sleep(statusDelay)
		w.AwaitProtected(primary)
		StopWitness(w, nil)
		time.Sleep(statusDelay)
		if slices.ContainsFunc(w.Nodes(), (*Node).saysProtected) {
			w.Errorf("the pair is called protected without a witness")
		}
		clients.AwaitProgress()
		clients.checkNoneWasClosed()
		clients.Finish()
		if median := clients.medianConfirmTime(); median > 10*remoteDelay {
			w.Errorf("half of the confirms took more than %v", median)
		}
	})
}

// medianConfirmTime returns the median wait of the first producer, which must have stopped.
func (t *Traffic) medianConfirmTime() time.Duration {
	var waits []time.Duration
	for _, a := range t.History.Producers[0].Attempts {
		waits = append(waits, time.Duration(a.OutcomeAt-a.At))
	}
	slices.Sort(waits)
	return waits[len(waits)/2]
}

// A primary that loses power forgets the last entries of groups with the durability class "memory".
// A standby that had them could neither continue nor fence that primary.
func TestAStandbyNeverGetsEntriesThatItsPrimaryCanForget(t *testing.T) {
	Run(t, 2, func(w *World) {
		a, b := w.AddSite("a", 1), w.AddSite("b", 1)
		ByToken(w, a, b)
		w.AwaitReady()
		clients := startTrafficIn(w, addVhost(w, "memory", placementRule{Sync: "memory"}, api.NewVhost{}), QueueOptions())
		random := w.Random("scenario")
		for range 3 {
			clients.AwaitProgress()
			time.Sleep(Between(random, time.Second, 2*time.Second))
			a.Nodes[0].Crash()
			a.Start()
		}
		b.Nodes[0].awaitSwitchover()
		w.AwaitPair()
		clients.Finish()
	})
}

func TestAProxyThatMissesTheFenceRejoins(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b := w.AddSite("a", 1), w.AddSite("b", 1)
		proxy := a.AddJoiner()
		proxy.Config.Role = config.RoleProxy
		ByToken(w, a, b)
		w.AwaitReady()
		heal := partition(w, []string{proxy.Name}, peersOf(proxy))
		b.Nodes[0].awaitSwitchover()
		w.Must("rejoin", request(http.MethodPost, "/api/link/rejoin", nil)(b.Nodes[0]))
		time.Sleep(statusDelay)
		heal()
		w.AwaitPair()
	})
}

// The group with the durability class "single" keeps replicating on its node, but would not hear of
// a promotion.
func TestAPartitionedStandbyIsNotCalledProtected(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, _ := busyPair(w, 1, 3)
		group := addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}).Group
		time.Sleep(noticeTime)
		w.Check(Settled)
		w.AwaitProtected(primary)
		holder := standby.Nodes[standby.views()[0].groups[group].Voters[0]-1]
		partition(w, []string{holder.Name}, peersOf(holder))
		time.Sleep(statusDelay)
		if slices.ContainsFunc(w.Nodes(), (*Node).saysProtected) {
			w.Errorf("the pair is called protected")
		}
	})
}
