package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// askIsolatedPrimary sends a request that fails or waits for the standby, and ignores its result.
func (p linkedSites) askIsolatedPrimary(method, path, body string) {
	n := p.primary.contact()
	p.running.Go(func() { p.Eventf("%s %s returns %v", method, path, n.submit(method, path, body)) })
}

func TestNoCommandMakesAnIsolatedPrimaryConfirmAlone(t *testing.T) {
	change := func(verb, body string) func(linkedSites) {
		return func(p linkedSites) { p.askIsolatedPrimary(http.MethodPost, failoverPath+verb, body) }
	}
	policy := func(definition string) func(linkedSites) {
		return func(p linkedSites) { p.askIsolatedPrimary(http.MethodPut, linkPolicyPath, linkPolicy(definition)) }
	}
	restart := func(p linkedSites) {
		policy(`{"link-confirm":"async"}`)(p)
		time.Sleep(500 * time.Millisecond)
		p.primary.killNodes()
		p.primary.Start()
	}
	runCases(t, map[string]func(linkedSites){
		"async":   policy(`{"link-confirm":"async"}`),
		"bounded": policy(`{"link-confirm":"bounded","link-max-lag":"10m"}`),
		"degrade": policy(`{"link-confirm":"sync","link-on-loss":"degrade(1ms)"}`),
		"disable": change("disable", "{}"),
		"pause":   change("pause", "{}"),
		"enable":  change("enable", `{"after_seconds":60}`),
		"forget": func(p linkedSites) {
			p.askIsolatedPrimary(http.MethodDelete,
				"/api/link/readers/standby-"+mustGet[api.Link](p.standby.contact(), "/api/link").Cluster, "")
		},
		"restart": restart,
		"restart without witness and link port": func(p linkedSites) {
			for _, n := range p.primary.Nodes {
				n.Config.Witness = ""
				n.Config.LinkFenceTokenFile = ""
			}
			restart(p)
		},
	}, func(w *World, weaken func(linkedSites)) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients := p.startClients()
		p.isolatePrimary()
		cut := time.Now()
		weaken(p)
		p.awaitFailover(failoverBound, clients)
		p.standby.contact().awaitText("/api/link/promotion", `"nothing_can_be_missing":true`)
		if alone := clients.confirmTimes(p.primary, cut.Add(replyTime)); len(alone) > 0 {
			w.Errorf("the isolated primary has confirmed %d messages", len(alone))
		}
	})
}

func TestAPromotionReportsThatAReplicatedPolicyAllowsLoss(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		p.primary.contact().mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"async"}`))
		p.awaitCaughtUp()
		p.isolatePrimary()
		p.primary.contact().storeWork(2)
		p.awaitFailover(failoverBound)
		p.standby.contact().awaitText("/api/link/promotion", `"nothing_can_be_missing":false`)
	})
}

func TestABoundedVhostLosesOnlyItsLagAndASyncVhostOfItsGroupNothing(t *testing.T) {
	policies := map[string]string{
		linkPolicyPath:               linkPolicy(`{"link-confirm":"sync","link-on-loss":"degrade(30s)"}`),
		"/api/policies/bounded/link": linkPolicy(`{"link-confirm":"bounded","link-max-lag":"1s"}`),
	}
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		p.primary.createVhost("bounded", "")
		for path, policy := range policies {
			p.primary.contact().mustSubmit(http.MethodPut, path, policy)
		}
		strict, lossy := p.startClients(), p.startClientsOf("bounded", "orders")
		p.primary.contact().awaitText("/api/link", "except up to link-max-lag of confirms in the vhosts bounded")
		p.isolatePrimary()
		cut := time.Now()
		for path, policy := range policies { // setting them again must not extend the lag
			p.askIsolatedPrimary(http.MethodPut, path, policy)
		}
		p.awaitFailover(failoverBound, strict)
		lossy.AwaitProgress()
		lossy.Stop()
		if alone := lossy.confirmTimes(p.primary, cut.Add(replyTime)); len(alone) == 0 {
			w.Errorf("the bounded vhost has waited like a synchronous one")
		} else {
			w.wantWithin("confirming alone", alone[len(alone)-1].Sub(alone[0]), time.Second)
		}
	})
}
