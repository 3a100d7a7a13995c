package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// These scenarios are about a standby that has not heard its primary's failover settings.

func TestAStandbyThatHasJustRejoinedKnowsThatFailoverIsOn(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		former := p.primary.contact()
		former.Kill()
		p.awaitFailover(failoverBound)
		former.Start()
		var l api.Link
		for began := time.Now(); (l.Role != api.RoleStandby || l.Source == "") && time.Since(began) < Timeout; {
			time.Sleep(5 * time.Millisecond)
			_ = w.Operator.Get(former, "/api/link", &l) // the node restarts meanwhile
		}
		healLink := p.cutLink()
		healWitness := p.cutWitnessFrom(p.primary.Nodes)
		former.mustRefuse(http.MethodPost, "/api/link/promote", "", "standby promote --force")

		p.standby.killNodes()
		former.mustSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		healLink()
		healWitness()
		former.awaitText("/api/link", `"active":"`+l.Cluster)
		p.standby.Start()
		linkedSites{w, p.standby, p.primary}.awaitRejoin()
	})
}

func TestAStandbyThatHasMissedTheEnablingOfFailoverAsksTheWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start()
		late := p.standby.contact()
		p.cutLink()
		next := p.pairWithNewStandby(p.primary.contact())
		next.enableFailover()
		late.mustRefuse(http.MethodPost, "/api/link/promote", "", "a record that is new to this standby")
		heal := p.cutWitnessFrom(p.standby.Nodes)
		late.mustRefuse(http.MethodPost, "/api/link/promote", "", "the witness does not answer")
		heal()

		next.standby.killNodes()
		late.mustSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		p.primary.contact().awaitText("/api/link", `"fenced":true`)
	})
}

func TestAStandbyRemembersThatFailoverIsOff(t *testing.T) {
	runCases(t, map[string]func(linkedSites){
		"never enabled": func(linkedSites) {},
		"disabled":      linkedSites.enableAndDisableFailover,
		"disabled, and the witness is down": func(p linkedSites) {
			p.enableAndDisableFailover()
			p.cutWitnessFrom(p.Nodes())
		},
	}, func(w *World, prepare func(linkedSites)) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start()
		prepare(p)
		time.Sleep(noticeTime)
		p.primary.killNodes()
		p.standby.killNodes()
		p.standby.Start()
		n := p.standby.contact()
		w.Await("the standby is ready", func() error { return w.Operator.Ready(n) })
		n.mustRefuse(http.MethodPost, plainPromotion, "", "since it started") // a doubt about failover would be named first
		n.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		n.storeWork(1)
	})
}

func (p linkedSites) enableAndDisableFailover() {
	p.enableFailover()
	p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"disable", "{}")
}
