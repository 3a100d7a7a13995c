package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// blockWithout makes all confirms of this primary wait, without a time limit, for a standby at the given site.
func (s *Site) blockWithout(chosen *Site) {
	s.contact().awaitSubmit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter,
		`{"value":{"link-confirm":"sync","link-on-loss":"block","sites":["`+s.Name+`","`+chosen.Name+`"]}}`)
}

func (s *Site) readerName() string {
	return "standby-" + mustGet[api.Link](s.contact(), "/api/link").Cluster
}

// waitsForNoneBut checks, after the time that a change would take, that no vhost waits for another standby.
func (s *Site) waitsForNoneBut(standby *Site) {
	time.Sleep(10 * time.Second)
	for _, m := range mustGet[[]api.VhostMode](s.contact(), "/api/link/modes") {
		if m.Standby != "" && m.Standby != standby.readerName() {
			s.world.Errorf("a vhost waits for another site than %s: %+v", standby.Name, m)
		}
	}
}

func TestOtherSitesAreChosenWhileTheSuccessorIsCutOff(t *testing.T) {
	runCases(t, map[string]bool{"it returns": true, "it is forgotten": false}, func(w *World, returns bool) {
		a, b, c := threeSites(w)
		// Only a policy blocks. If the cluster's mode did, it could not be changed at all without site b.
		a.ChooseSynchronous(a, b)
		a.contact().mustSubmit(http.MethodPut, "/api/policies/%2F/p",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`)
		a.awaitSynchronous(b)
		client := a.contact().openClient("")
		client.declare("classic", "work")
		heal := partition(w, Names(a.Nodes), Names(b.Nodes))
		a.contact().mustRefuse(http.MethodPut, modeParameterPath,
			`{"value":{"link-confirm":"sync","link-on-loss":"degrade(10s)","sites":["a","c"]}}`, madeOnlyHere)
		pending := client.send("work", "a job")
		a.waitsForNoneBut(b)
		if pending.Acked() {
			w.Errorf("a message is confirmed without site b, which could be promoted")
		}
		if returns {
			heal()
		} else {
			a.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/"+b.readerName()+"?force=true", "")
		}
		a.awaitSynchronous(c)
		nextFrom(w, "the confirm", pending.Done())
	})
}

func TestTheSuccessorStaysWhileTheChosenSiteIsCutOff(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		a.blockWithout(b)
		a.awaitSynchronous(b)
		heal := partition(w, Names(a.Nodes), Names(c.Nodes))
		a.blockWithout(c)
		a.waitsForNoneBut(b)
		a.awaitSynchronous(b)
		a.contact().storeWork(1)
		heal()
		a.awaitSynchronous(c)
	})
}

func TestPoliciesThatAreSetWhileAStandbyIsCutOffWaitForTheSuccessor(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		a.createVhost("shop", "")
		for i, vhost := range []string{"%2F", "shop"} {
			heal := partition(w, Names(a.Nodes), Names(w.Sites[1+i].Nodes))
			time.Sleep(3 * time.Second)
			path, policy := "/api/policies/"+vhost+"/link", linkPolicy(`{"link-confirm":"sync","link-on-loss":"block"}`)
			if i == 0 { // the successor is cut off
				a.contact().mustRefuse(http.MethodPut, path, policy, madeOnlyHere)
			} else {
				a.contact().mustSubmit(http.MethodPut, path, policy)
			}
			a.waitsForNoneBut(b)
			heal()
			w.AwaitStandbys(a, b, c)
		}
		gone := b.readerName()
		a.contact().awaitText("/api/link/modes", gone)
		b.killNodes()
		a.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/"+gone+"?force=true", "")
		a.waitsForNoneBut(c)
		a.contact().awaitText("/api/link/modes", c.readerName())
	})
}

func TestTheAdviceAfterAFailoverKeepsTheThirdSite(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		a.ChooseSynchronous(a, b)
		a.awaitSynchronous(b)
		a.killNodes()
		b.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		w.AwaitStandbys(b, c)
		b.contact().awaitText("/api/problems", "standby unpair --force")
		b.contact().mustSubmit(http.MethodPost, removalPath, `{"force":true}`)
		b.contact().awaitText("/api/problems", "other names in --sites")
		b.ChooseSynchronous(b, c)
		b.awaitSynchronous(c)
	})
}

// Site b is the successor. It has no witness setting, so only the primary can tell it of automatic failover.
func TestNoStandbyTakesOverWhileTheSuccessorTakesFailoverForOff(t *testing.T) {
	runCases(t, map[string]func(a, b *Site, heal func()){
		"it stays cut off": nil,
		"it returns":       func(_, _ *Site, heal func()) { heal() },
		"it is forgotten": func(a, b *Site, _ func()) {
			a.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/"+b.readerName()+"?force=true", "")
			b.killNodes()
		},
	}, func(w *World, remedy func(a, b *Site, heal func())) {
		a, b, c := threeSites(w, func() {
			w.AddWitness()
			w.Sites[1].Nodes[0].Config.Witness = ""
			w.Sites[1].Nodes[0].Config.WitnessTokenFile = ""
		})
		partition(w, Names(b.Nodes), Names(c.Nodes))
		heal := partition(w, Names(a.Nodes), Names(b.Nodes))
		a.contact().mustRefuse(http.MethodPost, failoverPath+"enable", "{}", "standby forget "+b.readerName())
		if remedy == nil {
			a.killNodes()
			linkedSites{w, a, c}.staysStandby(20 * time.Second)
			b.contact().mustSubmit(http.MethodPost, plainPromotion, "")
			return
		}
		remedy(a, b, heal)
		w.AwaitProtected(a)
		a.killNodes()
		w.Await("site c serves", c.contact().admitsClient)
		for _, n := range b.Running() {
			n.mustRefuse(http.MethodPost, plainPromotion, "", "standby promote --force")
		}
	})
}

func TestAnInformedSuccessorNeedNotStayConnected(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w, w.AddWitness)
		a.ChooseSynchronous(a, b)
		w.EnableFailover(a)
		b.killNodes()
		a.killNodes()
		a.Start()
		a.ChooseSynchronous(a, c)
		w.AwaitProtected(c)
	})
}
