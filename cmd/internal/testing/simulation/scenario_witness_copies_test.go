package simulation

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// These scenarios are about a cluster that starts beside a pair: restored, recovered or empty.

const forced = `{"force":true}`

// addThirdSite adds a site of one node with the pair's witness, which no check examines.
func (p linkedSites) addThirdSite(name string) *Node {
	n := p.addSiteOfGroups(name, 1, 1).Nodes[0]
	p.Sites = p.Sites[:len(p.Sites)-1]
	n.Config.Witness = p.primary.Nodes[0].Config.Witness
	return n
}

// restoreElsewhere backs the primary up, and restores that backup on a new site that is not started.
func (p linkedSites) restoreElsewhere() *Node {
	disk := pagecache.New(1)
	p.Must("back up", p.backUp(context.Background(), disk, false))
	n := p.addThirdSite("c")
	automatic := mustGet[api.Link](p.primary.contact(), "/api/link").Failover != nil
	if restored := restoreOnlyBackup(disk, n); restored.AutomaticFailover != automatic {
		p.Errorf("the restore reports %+v, want automatic failover %v", restored, automatic)
	}
	return n
}

// awaitHeldBack waits until the node reports that another site may be active. It must not pass
// /health/active before that, nor admit a client.
func (n *Node) awaitHeldBack(reason string) {
	n.world.t.Helper()
	n.awaitHeldBackBy(api.ProblemOtherSite, reason)
}

func (n *Node) awaitHeldBackBy(problem, reason string) {
	n.world.t.Helper()
	n.world.Await(n.Name+" is held back", func() error {
		if anyActive([]*Node{n}) {
			n.world.Must("hold "+n.Name+" back", errors.New("it passes /health/active"))
		}
		return n.shows("/api/problems", true, problem, reason, "understudy failover claim --force")
	})
	n.mustRefuse(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", "{}", "refuses clients")
	if n.admitsClient() == nil {
		n.world.Errorf("%s admits a client", n.Name)
	}
}

// awaitServing waits until the node confirms a message.
func (n *Node) awaitServing() {
	n.world.t.Helper()
	n.world.Await(n.Name+" admits clients", n.admitsClient)
	n.storeWork(1)
}

// pairWithNewStandby invites a new site, and returns the pair once that site replicates.
func (p linkedSites) pairWithNewStandby(primary *Node) linkedSites {
	var invitation api.Invitation
	p.Must("invite", p.Operator.Call(primary, http.MethodPost, "/api/link/invitations", api.NewInvitation{}, &invitation))
	n := p.addThirdSite("d")
	n.Config.Witness = primary.Config.Witness
	n.Config.PairFile = n.WriteFile("invitation", invitation.Invitation)
	n.Start()
	next := linkedSites{p.World, primary.Site, n.Site}
	next.awaitCaughtUp()
	return next
}

// wantFailover requires that the pair becomes protected, and that its standby then takes over.
func (p linkedSites) wantFailover() {
	p.awaitProtection()
	p.primary.killNodes()
	p.awaitFailover(failoverBound)
}

func TestARestoredClusterReplacesAPromotedStandbyOnlyByAClaim(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, oneOrThree(w), 1).withMemoryStore().start().protect()
		restored := p.restoreElsewhere()
		p.primary.killNodes()
		p.awaitFailover(failoverBound)
		other := p.standby.contact()
		restored.Start()
		restored.awaitHeldBack(mustGet[api.Link](other, "/api/link").Cluster)
		restored.mustRefuse(http.MethodPost, failoverPath+"claim", "{}", "only the other site has")
		restored.mustRefuse(http.MethodPost, failoverPath+"reset", forced, "failover claim --force")
		other.storeWork(1)

		restored.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		restored.awaitServing()
		time.Sleep(failoverBound)
		other.awaitHeldBack("has claimed")
		heal := p.cutWitnessFrom(p.standby.Nodes)
		p.standby.killNodes()
		p.standby.Start()
		other.awaitHeldBack("has claimed")
		heal()
		p.pairWithNewStandby(restored).wantFailover()
	})
}

func TestAStandbyDoesNotTakeOverAfterARestoredClusterHasClaimedTheRecord(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		restored := p.restoreElsewhere()
		p.awaitCaughtUp()
		p.standby.killNodes()
		p.primary.killNodes()
		heal := p.cutWitnessFrom([]*Node{restored})
		restored.Start()
		restored.awaitHeldBack("the witness cannot be read")
		restored.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		restored.awaitServing()
		restored.Kill()
		heal()
		restored.Start()
		restored.awaitServing()
		restored.awaitText("/api/link", `"active":"`+mustGet[api.Link](restored, "/api/link").Cluster)

		p.standby.Start()
		p.staysStandby(3 * failoverBound)
		old := p.standby.contact()
		old.mustRefuse(http.MethodPost, "/api/link/promote", "", "--force")
		old.mustRefuse(http.MethodPost, "/api/link/promote?force=true", "", "refuses clients")
		old.awaitHeldBack("has claimed")
		old.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		old.awaitServing()
		time.Sleep(failoverBound)
		restored.awaitHeldBack("has claimed")
	})
}

func TestACopyServesWithoutAClaimIfNoWitnessNamesAnotherSite(t *testing.T) {
	t.Run("failover was never enabled", func(t *testing.T) {
		Run(t, 1, func(w *World) {
			restored := addLinkedSites(w, 1, 1, 1).withMemoryStore().start().restoreElsewhere()
			restored.Start()
			restored.awaitServing()
		})
	})
	t.Run("a spare host has no witness", func(t *testing.T) {
		Run(t, 1, func(w *World) {
			p := startWitnessedSites(w, 1)
			restored := p.restoreElsewhere()
			restored.Config.Witness = ""
			restored.Start()
			restored.awaitServing()
			restored.awaitText("/api/problems", api.ProblemCopyOfPair)
			p.wantFailover()
		})
	})
}

func TestAnEmptyClusterDoesNotServeWhileAnotherSiteIsActive(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		empty := p.addThirdSite("c")
		empty.Start()
		empty.awaitHeldBack("formed without data")
		empty.Kill()
		empty.Start()
		empty.awaitHeldBack("formed without data")
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"disable", "{}")
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"reset", "{}")
		empty.awaitServing()
	})
}

func TestAnEmptyClusterWaitsForTheWitnessAlsoAfterARestart(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		empty := p.addThirdSite("c")
		heal := p.cutWitnessFrom([]*Node{empty})
		empty.Start()
		empty.awaitHeldBack("the witness cannot be read")
		empty.Crash()
		empty.Start()
		empty.awaitHeldBack("the witness cannot be read")
		heal()
		empty.awaitHeldBack("the witness names cluster")
	})
}

func TestAnUnpairedPrimaryNoticesAClaim(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		restored := p.restoreElsewhere()
		p.standby.killNodes()
		p.primary.contact().awaitSubmit(http.MethodPost, "/api/link/standby/unpair", forced)
		restored.Start()
		restored.followNext().awaitServing()
		time.Sleep(failoverBound)
		p.primary.contact().awaitHeldBack("has claimed")
	})
}

func TestARecoveredClusterServesOnlyIfNoStandbyCanHaveTakenOver(t *testing.T) {
	runCases(t, map[string]bool{"exposed": true, "protected": false}, func(w *World, exposed bool) {
		p := startWitnessedSites(w, 1)
		n := p.primary.contact()
		if exposed {
			p.standby.killNodes()
			n.storeWork(1)
		}
		n.Kill()
		if !exposed {
			p.awaitFailover(failoverBound)
		}
		_, err := node.ForceNewCluster(context.Background(), node.Options{
			Config: n.Config, FS: n.disk, Logger: slog.New(slog.DiscardHandler),
			Fatal: func(err error) { w.Errorf("the recovery has a fatal error: %v", err) },
		}, false)
		w.Must("recover", err)
		n.Start()
		if !exposed {
			n.awaitHeldBack("was recovered from")
			p.standby.killNodes()
			n.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		}
		n.awaitServing()
		p.pairWithNewStandby(n).wantFailover()
	})
}
