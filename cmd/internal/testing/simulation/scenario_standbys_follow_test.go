package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// awaitWorkCount waits until the node has a number of messages in the queue "work".
func (n *Node) awaitWorkCount(messages int) {
	n.world.t.Helper()
	n.awaitText("/api/queues/%2F/work", fmt.Sprintf(`"messages":%d,`, messages))
}

// takeOver switches over to this site, and lets the former primary rejoin.
func (s *Site) takeOver(former *Site) {
	s.contact().awaitSwitchover()
	s.contact().awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
	s.world.AwaitStandbys(s, former)
}

func TestAStandbyFollowsThePromotedOneFromAnyPosition(t *testing.T) {
	type outcome struct{ lagging, kept, exported, rewinds int }
	cases := map[string]outcome{"ahead": {lagging: 1, kept: 3, exported: 5, rewinds: 1}, "behind": {lagging: 2, kept: 8}}
	runCases(t, cases, func(w *World, want outcome) {
		var exported *atomic.Int64
		a, b, c := threeSites(w, func() { exported = w.Sites[2].countExports() })
		a.contact().storeWork(3)
		time.Sleep(40 * time.Second)
		partition(w, Names(a.Nodes), Names(w.Sites[want.lagging].Nodes))
		a.contact().storeWork(5)
		time.Sleep(time.Second)
		a.killNodes()
		b.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		w.AwaitStandbys(b, c)
		b.contact().storeWork(1)
		c.contact().awaitWorkCount(want.kept + 1)
		rewinds := c.contact().timesLogged("rewound to the promotion")
		if int(exported.Load()) != want.exported || rewinds != want.rewinds {
			w.Errorf("%d messages were exported, with %d rewinds; want %+v", exported.Load(), rewinds, want)
		}
		w.Must("the log is retained for the former primary", b.contact().shows("/api/link", true, "former-source-"))
	})
}

func TestAStandbyFollowsAfterItHasMissedSeveralSwitchovers(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(1, 1, 3)
		a, b, c := sites[0], sites[1], sites[2]
		for _, n := range c.Nodes { // a standby needs no link port to follow
			n.Config.Link = ""
			n.Config.LinkFenceTokenFile = ""
		}
		w.StartSites()
		c.killNodes()
		b.takeOver(a)
		a.takeOver(b)
		c.Nodes[0].Start()
		c.Nodes[1].Start()
		w.AwaitStandbys(a, c)
		b.takeOver(a)
		w.AwaitStandbys(b, c)
		c.Start()
		b.contact().storeWork(2)
		w.AwaitStandbys(b, c)
		c.Nodes[2].awaitWorkCount(2)

		added := c.AddJoiner() // its settings name the first primary
		added.ServeLink()
		added.Config.SiteName = c.Name
		added.Config.LinkSource = c.Nodes[0].Config.LinkSource
		added.Config.LinkTokenFile = added.Config.LinkFenceTokenFile
		added.Start()
		w.AwaitStandbys(b, c)
	})
}

func TestAStandbyFindsAPrimaryThatChangesWhileItHasNoSnapshot(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		b.contact().mustSubmit(http.MethodPost, switchoverPath+"?wait=false", "{}")
		nextFrom(w, "site c begins to follow", c.rejoins)
		heal := partition(w, Names(c.Nodes), slices.Concat(Names(a.Nodes), Names(b.Nodes)))
		b.contact().awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
		w.AwaitStandbys(b, a)
		a.takeOver(b)
		b.killNodes()
		heal()
		w.AwaitStandbys(a, c)
	})
}

func TestAFormerPrimaryFollowsTheSuccessorOfItsSuccessor(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		a.killNodes()
		b.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		w.AwaitStandbys(b, c)
		c.takeOver(b)
		a.Start()
		w.AwaitStandbys(c, a, b)
	})
}

func TestAProtectedPairHandsOverToAFarSiteAndTakesOverAgain(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(1, 1, 1)
		a, b, c := sites[0], sites[1], sites[2]
		invited := &b.Nodes[0].Config
		invited.Standby = false
		invited.LinkSource = ""
		invited.LinkTokenFile = ""
		w.AddWitness()
		ByInvitation(w, a, b)
		w.StartSites()
		a.ChooseSynchronous(a, b)
		w.EnableFailover(a)
		w.watchSites()
		for _, roles := range [][]*Site{{a, c, b}, {c, b, a}, {b, a, c}} {
			former, next, third := roles[0], roles[1], roles[2]
			former.contact().storeWork(1)
			former.contact().mustSubmit(http.MethodPost, failoverPath+"pause", "{}")
			next.takeOver(former)
			w.AwaitStandbys(next, third)
			next.contact().mustSubmit(http.MethodPost, failoverPath+"resume", "{}")
			w.AwaitProtected(next)
		}
		a.awaitSynchronous(b)
		c.contact().awaitWorkCount(3)
		time.Sleep(statusDelay)
		if c.contact().shows("/api/problems", true, `"`+api.ProblemExposed+`"`) == nil {
			w.Errorf("the far site reports that the pair is not protected")
		}
	})
}

// watchSites fails the run if two sites are active at once.
func (w *World) watchSites() {
	w.Cleanup(repeatInBackground(pollInterval, func() {
		active := slices.DeleteFunc(slices.Clone(w.Sites), func(s *Site) bool { return !anyActive(s.Nodes) })
		if len(active) > 1 && anyActive(active[0].Nodes) {
			w.Errorf("the sites %s and %s both pass /health/active", active[0].Name, active[1].Name)
		}
	}))
}

// disturbStandby may harm a site during a change of roles, and returns the function that ends the harm.
func disturbStandby(w *World, random *rand.Rand, s *Site) (end func()) {
	others := slices.DeleteFunc(w.Nodes(), func(n *Node) bool { return n.Site == s })
	switch random.IntN(6) {
	case 0:
		s.killNodes()
	case 1:
		Pick(random, s.Nodes).PowerOff()
	case 2:
		return partition(w, Names(s.Nodes), Names(others))
	case 3:
		return func() {
			Pick(random, s.Nodes).Crash()
			s.Start()
		}
	}
	return s.Start
}

// The near sites "a" and "b" change roles under load, and the far site "c" never gets a command.
func TestThreeSitesKeepOnePrimaryAndEveryMessage(t *testing.T) {
	Run(t, 3, func(w *World) {
		random := w.Random("three sites")
		size := func() int { return Pick(random, []int{1, 1, 3}) }
		sites := w.AddNamedSites(size(), size(), size())
		primary, near, far := sites[0], sites[1], sites[2]
		far.countExports()
		automatic := random.IntN(2) == 0
		if automatic {
			w.AddWitness()
		}
		w.StartSites()
		primary.ChooseSynchronous(primary, near)
		if automatic {
			w.EnableFailover(primary)
		}
		primary.awaitSynchronous(near)
		w.watchSites()
		clients := linkedSites{w, primary, near}.startClients()
		for range 3 {
			end := disturbStandby(w, random, far)
			time.Sleep(Between(random, 0, 2*time.Second))
			if random.IntN(2) == 0 {
				near.contact().awaitSwitchover()
			} else {
				replacePrimary(primary, near, clients)
			}
			time.Sleep(Between(random, 0, 4*time.Second))
			end()
			primary, near = near, primary
			primary.contact().awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
			w.AwaitStandbys(primary, near)
			primary.awaitSynchronous(near)
			if automatic {
				w.AwaitProtected(primary)
			}
			clients.AwaitProgress()
		}
		w.AwaitStandbys(primary, near, far)
		clients.Finish()
		if listed := mustGet[api.Link](far.contact(), "/api/link").Roster; len(listed) != len(sites) {
			w.Errorf("the sites are %+v", listed)
		}
	})
}

// replacePrimary loses a primary, and starts it again once its successor serves.
func replacePrimary(lost, successor *Site, clients *Traffic) {
	w := lost.world
	lost.killNodes()
	time.Sleep(replyTime)
	clients.History.LoseSite()
	if w.Witness == nil {
		successor.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		defer partition(w, Names(lost.Nodes), []string{"clients", "operator"})() // as the manual demands, until it is fenced
	}
	w.Await("site "+successor.Name+" serves", successor.contact().admitsClient)
	lost.Start()
	if w.Witness == nil {
		w.Await("site "+lost.Name+" is fenced", func() error {
			return successor.awaitLeaderOf(0).shows("/api/link", true, `"split_brain_suspected":false`)
		})
		time.Sleep(time.Second)
	}
}
