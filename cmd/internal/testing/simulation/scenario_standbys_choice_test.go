package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	plainPromotion    = "/api/link/promote"
	modeParameterPath = "/api/global-parameters/" + api.ModeParameter
)

// threeSites starts a primary and two standbys of one node each, after calling the functions in prepare.
func threeSites(w *World, prepare ...func()) (a, b, c *Site) {
	sites := w.AddNamedSites(1, 1, 1)
	for _, f := range prepare {
		f()
	}
	w.StartSites()
	return sites[0], sites[1], sites[2]
}

func TestTheOperatorChoosesTheSynchronousStandby(t *testing.T) {
	runCases(t, map[string]bool{"manual": false, "automatic": true}, func(w *World, automatic bool) {
		a, b, c := threeSites(w, func() {
			if automatic {
				w.AddWitness()
			}
		})
		if automatic {
			w.EnableFailover(a)
		}
		for _, chosen := range []*Site{c, b} {
			a.ChooseSynchronous(a, chosen)
			a.awaitSynchronous(chosen)
		}
		if automatic {
			w.AwaitProtected(b)
			c.contact().mustRefuse(http.MethodPost, switchoverPath, "{}", "failover pause")
		}
		b.killNodes()
		a.contact().storeWork(1)
		time.Sleep(45 * time.Second)
		w.Must("the other standby stays asynchronous", a.contact().shows("/api/link/modes", true, `"in_force":"async"`))
	})
}

func TestOnlyTheSuccessorIsPromotedWithoutForce(t *testing.T) {
	runCases(t, map[string]bool{"informed": true, "cut off": false}, func(w *World, informed bool) {
		a, b, c := threeSites(w)
		a.contact().mustSubmit(http.MethodDelete, modeParameterPath, "")
		a.awaitSynchronous(b)
		time.Sleep(noticeTime)
		successor, other := c, b
		const choice = `{"value":{"sites":["a","c"]}}`
		if informed {
			a.contact().mustSubmit(http.MethodPut, modeParameterPath, choice)
		} else { // site b keeps its permission, so site c must not get one
			partition(w, Names(a.Nodes), Names(b.Nodes))
			successor, other = b, c
			a.contact().mustRefuse(http.MethodPut, modeParameterPath, choice, "would not learn")
		}
		time.Sleep(5 * time.Second)
		a.killNodes()
		other.contact().mustRefuse(http.MethodPost, plainPromotion, "", "not next in line")
		successor.contact().mustSubmit(http.MethodPost, plainPromotion, "")
	})
}

func TestASwitchoverWaitsUntilTheSuccessorKnowsOfIt(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		partition(w, Names(b.Nodes), Names(c.Nodes))
		heal := partition(w, Names(b.Nodes), Names(a.Nodes))
		c.contact().mustSubmit(http.MethodPost, switchoverPath+"?wait=false", "{}")
		linkedSites{w, a, c}.staysStandby(10 * time.Second)
		heal()
		w.Await("site c serves", c.contact().admitsClient)
		b.contact().mustRefuse(http.MethodPost, plainPromotion, "", "another standby")
	})
}

func TestAForgottenSuccessorIsReplaced(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		gone := mustGet[api.Link](b.contact(), "/api/link").Cluster
		b.killNodes()
		a.contact().awaitSubmit(http.MethodDelete, "/api/link/readers/standby-"+gone+"?force=true", "")
		a.contact().mustSubmit(http.MethodDelete, modeParameterPath, "")
		a.awaitSynchronous(c)
		time.Sleep(noticeTime)
		a.killNodes()
		c.contact().mustSubmit(http.MethodPost, plainPromotion, "")
	})
}
