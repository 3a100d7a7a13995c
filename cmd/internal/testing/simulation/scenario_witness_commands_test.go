package simulation

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const confirmsAlone = "the primary confirms without waiting for this standby"

func TestAPrimaryThatDiesWhileExposedIsReplacedOnlyByForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		next := p.standby.contact()
		p.cutLink()
		p.primary.contact().storeWork(1)
		p.primary.killNodes()
		p.staysStandby(time.Minute)
		next.awaitText("/api/link", "does not take over: "+confirmsAlone)
		next.mustRefuse(http.MethodPost, "/api/link/promote", "", "confirms without waiting")
		next.mustSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		next.storeWork(1)
		next.awaitText("/api/link", "no standby is reachable")
	})
}

func TestAPauseAllowsNoFailoverAndASwitchoverNeedsNoWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients := p.startClients()
		old := p.primary.contact()
		next := p.standby.contact()
		old.mustSubmit(http.MethodPost, failoverPath+"pause", "{}")
		old.awaitText("/api/problems", `"failover-paused"`)
		p.primary.killNodes()
		p.staysStandby(2 * failoverBound)
		p.primary.Start()
		w.AwaitReady()
		clients.AwaitProgress()
		old.mustSubmit(http.MethodPost, failoverPath+"resume", "{}")
		p.awaitProtection()

		heal := p.cutWitnessFrom(w.Nodes())
		next.mustSubmit(http.MethodPost, "/api/link/switchover", "{}")
		clients.AwaitProgress()
		clients.Finish()
		heal()
		next.awaitText("/api/link", `"active":"`+mustGet[api.Link](next, "/api/link").Cluster)
	})
}

func TestAPrimaryWithoutStandbyAndWitnessServesOnlyByForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients, n := p.startClients(), p.primary.contact()
		p.standby.killNodes()
		heal := p.cutWitnessFrom(p.primary.Nodes)
		n.awaitText("/api/problems", "reaches neither its standby nor the witness")
		n.mustSubmit(http.MethodPost, failoverPath+"disable", `{"force":true}`)
		clients.AwaitProgress()
		heal()
		p.standby.Start()
		w.AwaitReady()
		w.Await("the standby knows that automatic failover is off", func() error {
			if f := mustGet[api.Link](p.standby.contact(), "/api/link").Failover; f != nil {
				return errors.New(f.Summary)
			}
			return nil
		})

		p.enableFailover()
		n.mustSubmit(http.MethodPost, failoverPath+"disable", "{}")
		p.primary.killNodes()
		p.staysStandby(2 * failoverBound)
		p.primary.Start()
		clients.Finish()
	})
}

func TestAStandbyThatReturnsAfterAForcedDisableDoesNotTakeOver(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients := p.startClients()
		p.standby.killNodes()
		p.cutLink()
		heal := p.cutWitnessFrom(p.primary.Nodes)
		time.Sleep(failoverBound) // confirms would begin to wait for a standby that was heard just now
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"disable", `{"force":true}`)
		clients.AwaitProgress()
		heal()
		p.standby.Start()
		p.standby.contact().awaitText("/api/link", confirmsAlone)
		p.staysStandby(2 * failoverBound)
		clients.Finish()
	})
}
