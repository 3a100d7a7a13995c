package simulation

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
)

func TestOnePairFailsOverInTimeAndRejoinsAfterEachKindOfLoss(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 2).withStore(witness.NewMemory()).start().protect()
		p.primary.createVhost("second", "") // in the other group
		others := func() []string { return append(Names(p.standby.Nodes), WitnessName) }
		random := w.Random("scenario")
		for round, lose := range []func() (end func()){
			func() func() { return p.isolatePrimary("clients") },
			func() func() { return p.isolatePrimary() },
			func() func() { return dropTraffic(w, Names(p.primary.Nodes), others()) },
			func() func() { return dropTraffic(w, others(), Names(p.primary.Nodes)) },
			func() func() {
				p.primary.killNodes()
				return p.primary.Start
			},
		} {
			queue := fmt.Sprint("round-", round)
			first, second := p.startClientsOf("", queue), p.startClientsOf("second", queue)
			time.Sleep(Between(random, 0, time.Second))
			end := lose()
			p.awaitFailover(failoverBound, first, second)
			end()
			p = p.awaitRejoin()
		}
	})
}

func TestAnIsolatedPrimaryConfirmsAndDeliversNothingThatTheStandbyLacks(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		clients, old := p.startClients(), p.primary.contact()
		writer := old.openClient("")
		writer.declare("stream", "events")
		read := old.openClient("").subscribe("events", false)
		writer.store("events", "replicated")
		nextFrom(w, "the stream's first message", read)

		p.isolatePrimary()
		pending := writer.send("events", "unreplicated")
		added := make(chan error, 1)
		go func() {
			added <- old.submit(http.MethodPut, "/api/users/late", `{"password":"a late password","tags":""}`)
		}()
		p.awaitFailover(failoverBound, clients)
		if nextFrom(w, "the response", added) == nil {
			w.Errorf("the isolated primary has reported success for a user that the standby lacks")
		}
		if d := nextFrom(w, "the end of the reader", read); d.Body != nil || pending.Acked() {
			w.Errorf("the isolated primary has delivered %q from the stream; confirmed: %v", d.Body, pending.Acked())
		}
		p.standby.contact().awaitText("/api/queues/%2F/events/messages", `"replicated"`)
	})
}

func TestOneLostNodeIsNoFailoverAndALostQuorumIs(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 3)
		clients := p.startClients()
		for _, s := range w.Sites {
			leader := s.awaitLeaderOf(0)
			for _, n := range []*Node{leader.neighbour(), leader} {
				n.Kill()
				p.staysStandby(failoverBound)
				clients.AwaitProgress()
				n.Start()
				w.AwaitReady()
				p.awaitProtection()
			}
		}
		p.primary.Nodes[0].Kill()
		p.primary.Nodes[1].Kill()
		p.awaitFailover(quorumFailoverBound, clients)
	})
}

func TestTheWitnessAloneFencesAFormerPrimaryWhateverItsClocksSay(t *testing.T) {
	type offsets struct{ before, after time.Duration }
	runCases(t, map[string]offsets{
		"ahead":     {time.Hour, time.Hour},
		"behind":    {-time.Hour, -time.Hour},
		"set back":  {0, -time.Hour},
		"set ahead": {0, time.Hour},
	}, func(w *World, clock offsets) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).withStore(witness.NewMemory())
		setClocks := func(offset time.Duration) {
			for _, n := range p.primary.Nodes {
				n.clockOffset.Store(int64(offset))
			}
		}
		setClocks(clock.before)
		clients := p.start().protect().startClients()
		p.cutLink()
		heal := p.cutWitnessFrom(p.primary.Nodes)
		setClocks(clock.after)
		p.awaitFailover(failoverBound, clients)
		heal()
		healed := time.Now()
		p.primary.contact().awaitText("/api/link", `"fenced":true`)
		w.wantWithin("the fence", time.Since(healed), 2*time.Second)
	})
}

func TestAnInvitedPairIsProtectedWithinAMinute(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(oneOrThree(w), ByInvitation)(w)
		w.wantWithin("the pairing", time.Since(w.began), time.Minute)
	})
}
