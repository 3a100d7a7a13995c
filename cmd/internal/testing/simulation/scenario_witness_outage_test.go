package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/task"
)

// pauseBound is the longest wait for a confirm when a protected primary loses its standby.
const pauseBound = 5 * time.Second

func TestACutLinkOrADeadStandbyOnlyPausesConfirms(t *testing.T) {
	runCases(t, map[string]func(linkedSites) (end func()){
		"both ways": linkedSites.cutLink,
		"to the standby": func(p linkedSites) func() {
			return dropTraffic(p.World, Names(p.primary.Nodes), Names(p.standby.Nodes))
		},
		"from the standby": func(p linkedSites) func() {
			return dropTraffic(p.World, Names(p.standby.Nodes), Names(p.primary.Nodes))
		},
		"standby killed": func(p linkedSites) func() {
			p.standby.killNodes()
			return p.standby.Start
		},
	}, func(w *World, fault func(linkedSites) func()) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients := p.startClients()
		end := fault(p)
		time.Sleep(pauseBound)
		clients.AwaitProgress()
		p.primary.contact().awaitText("/api/problems", `"exposed"`)
		end()
		p.awaitProtection()
		p.staysStandby(0)
		clients.finishUnbroken()
		w.wantWithin("the slowest confirm", clients.slowestConfirm(), pauseBound)
		for _, n := range p.primary.Nodes {
			if n.timesLogged("refuses clients") > 0 {
				w.Errorf("%s has lost its lease", n.Name)
			}
		}
	})
}

func TestConfirmsContinueWithoutTheWitnessAndThenWithoutTheStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients := p.startClients()
		heal := p.cutWitnessFrom(w.Nodes())
		p.primary.contact().awaitText("/api/problems", `"witness-silent"`)
		p.standby.contact().awaitText("/api/link", "gave up automatic failover")
		p.staysStandby(time.Minute)
		clients.finishUnbroken()
		w.wantWithin("the slowest confirm without the witness", clients.slowestConfirm(), 150*time.Millisecond)

		clients = p.startClientsOf("", "later")
		p.standby.killNodes()
		clients.AwaitProgress()
		heal()
		p.standby.Start()
		p.awaitProtection()
		clients.finishUnbroken()
		w.wantWithin("the slowest confirm without the standby", clients.slowestConfirm(), pauseBound)
	})
}

func TestAnIsolatedPrimaryNeitherAdvisesNorGrantsAnInvitation(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		p.isolatePrimary()
		w.Await("the standby admits clients", p.standby.contact().admitsClient)
		former := p.primary.contact()
		former.awaitText("/api/problems", "keep the other site's data")
		if _, problems, _ := former.getText("/api/problems"); strings.Contains(problems, "standby invite") {
			w.Errorf("the former primary advises to replace the active site: %s", problems)
		}
		former.mustRefuse(http.MethodPost, "/api/link/invitations", "{}", "may not be the active site")
	})
}

// To be protected again, the pair needs 10 s of working replication after the first outage, and 20
// s after the next. So only the first two network cuts find it protected.
func TestAFlappingLinkCausesNoFailoverAndFewExposures(t *testing.T) {
	Run(t, 1, func(w *World) {
		p, random := startWitnessedSites(w, oneOrThree(w)), w.Random("scenario")
		clients := p.startClients()
		for range 4 {
			for _, cut := range []time.Duration{Between(random, 0, 3*time.Second), Between(random, 6*time.Second, 8*time.Second)} {
				heal := p.cutLink()
				p.staysStandby(cut)
				heal()
				p.staysStandby(time.Second)
			}
			p.staysStandby(14 * time.Second)
		}
		clients.Finish()
		if exposures := p.primary.contact().timesLogged("the standby may not take over until it has caught up"); exposures != 2 {
			w.Errorf("the pair was exposed %d times, want 2", exposures)
		}
	})
}

// unconditional returns a store that ignores the conditions of writes while the function says so.
func unconditional(ignores func() bool) http.HandlerFunc {
	store := witness.NewMemory()
	return func(response http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && ignores() {
			current := httptest.NewRecorder()
			store.ServeHTTP(current, httptest.NewRequest(http.MethodGet, r.URL.Path, nil))
			keys := make([]struct{ ModifyIndex uint64 }, 1)
			_ = json.Unmarshal(current.Body.Bytes(), &keys) // a missing key has the index 0
			r.URL.RawQuery = fmt.Sprint("cas=", keys[0].ModifyIndex)
		}
		store.ServeHTTP(response, r)
	}
}

// reportsWitness checks that both sites soon name a fault of the witness, and do not claim to be protected.
func (p linkedSites) reportsWitness(cause string) {
	p.t.Helper()
	time.Sleep(15 * time.Second)
	for _, s := range []*Site{p.primary, p.standby} {
		if slices.ContainsFunc(s.Nodes, (*Node).saysProtected) {
			p.Errorf("a node still says that the pair is protected")
		}
		s.contact().awaitText("/api/problems", cause)
	}
}

func TestAStoreThatBeginsToIgnoreConditionsEndsTheProtection(t *testing.T) {
	Run(t, 1, func(w *World) {
		var ignores atomic.Bool
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).withStore(unconditional(ignores.Load)).start().protect()
		clients := p.startClients()
		ignores.Store(true)
		p.reportsWitness("ignores the conditions")
		ignores.Store(false)
		time.Sleep(time.Minute)
		p.awaitProtection()
		clients.finishUnbroken()
	})
}

func TestASlowWitnessEitherCarriesThePrimaryOrEndsTheProtection(t *testing.T) {
	runCases(t, map[string]time.Duration{"just fast enough": 720 * time.Millisecond, "too slow": 1100 * time.Millisecond},
		func(w *World, delay time.Duration) {
			var slow atomic.Bool
			store := witness.NewMemory()
			p := addLinkedSites(w, oneOrThree(w), 1, 1).withStore(http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
				if !slow.Load() || task.Sleep(r.Context(), delay) {
					store.ServeHTTP(response, r)
				}
			})).start().protect()
			clients := p.startClients()
			slow.Store(true)
			if delay > time.Second {
				p.reportsWitness("too slow")
				p.primary.contact().awaitSubmit(http.MethodPost, failoverPath+"enable", `{"after_seconds":5}`)
			}
			time.Sleep(15 * time.Second)
			p.awaitProtection()
			p.standby.killNodes()
			time.Sleep(15 * time.Second)
			clients.AwaitProgress()
			slow.Store(false)
			p.standby.Start()
			clients.finishUnbroken()
		})
}

func TestAStoreThatIgnoresConditionsIsRefusedAsAWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withStore(unconditional(func() bool { return true })).start()
		time.Sleep(noticeTime)
		p.primary.contact().mustRefuse(http.MethodPost, failoverPath+"enable", "{}", "ignores the conditions")
		if f := mustGet[api.Link](p.primary.contact(), "/api/link").Failover; f != nil {
			w.Errorf("automatic failover is on: %+v", f)
		}
	})
}

func TestADeletedRecordPromotesNobodyUntilFailoverIsEnabledAgain(t *testing.T) {
	Run(t, 1, func(w *World) {
		var store atomic.Pointer[witness.Memory]
		store.Store(witness.NewMemory())
		serve := func(response http.ResponseWriter, r *http.Request) { store.Load().ServeHTTP(response, r) }
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).withStore(http.HandlerFunc(serve)).start().protect()
		clients := p.startClients()
		store.Store(witness.NewMemory())
		p.primary.killNodes()
		p.standby.contact().awaitText("/api/problems", `"witness-rewound"`)
		p.staysStandby(2 * failoverBound)
		p.primary.Start()
		clients.AwaitProgress()
		p.enableFailover()
		p.primary.killNodes()
		p.awaitFailover(failoverBound, clients)
	})
}

func TestTheLossOfAStandbyBeforeItsProtectionBlocksNobody(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore().start().protect()
		p.primary.killNodes()
		p.awaitFailover(failoverBound)
		p.cutWitnessFrom(p.primary.Nodes)
		p.primary.Start()
		p = linkedSites{w, p.standby, p.primary}
		p.standby.contact().awaitText("/api/link", `"role":"standby","cluster"`)
		p.awaitCaughtUp()
		time.Sleep(noticeTime)
		p.standby.killNodes()
		p.primary.contact().storeWork(1)
	})
}
