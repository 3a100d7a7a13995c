package simulation

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestAStandbyNodeThatReachesThePrimaryReadsForALeaderThatDoesNot(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 3, 2).start()
		partition(w, []string{p.standby.awaitLeaderOf(1).Name}, Names(p.primary.Nodes))
		p.primary.contact().storeWork(1)
		p.awaitCaughtUp()
	})
}

func TestAStandbyCatchesUpAfterATimeWithoutAQuorum(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 3, 2).start()
		leader := p.standby.awaitLeaderOf(1)
		heal := dropTraffic(w, Names(p.standby.Nodes), Names(p.standby.Nodes))
		p.primary.contact().storeWork(1)
		time.Sleep(noticeTime)
		if g := mustGet[api.Link](leader, "/api/link").Groups[1]; g.LagSeconds <= 2 {
			w.Errorf("the former leader reports a lag of %v s", g.LagSeconds)
		}
		heal()
		p.awaitCaughtUp()
	})
}

// The standby's state machine knows the primary's nodes, which have the same ids as its own.
func TestAStandbyAdmitsALateNodeAndOneThatLostItsData(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 3, 1)
		first, late := p.standby.Nodes[0], p.standby.Nodes[2]
		empty := late.disk.Restart()
		p.standby.Start()
		time.Sleep(noticeTime) // the cluster forms with all its nodes, but has no data yet
		late.Kill()
		p.primary.Start()
		w.Await("the primary is ready", func() error { return w.Operator.Ready(p.primary.Nodes...) })
		p.awaitCaughtUp()
		p.start()
		w.Await("every node has reported its feature level", func() error {
			if mustGet[api.Link](first, "/api/link").Level.Members == 0 {
				return errors.New("the members' level is unknown")
			}
			return nil
		})
		late.Kill()
		late.disk = empty
		late.Start()
		w.Await("the node has caught up", func() error { return w.Operator.Ready(late) })
		if late.timesLogged("has its vote again") == 0 {
			w.Errorf("a voter without its data has kept its vote")
		}
	})
}

func TestAPromotionAtThreeNodesContinuesWhenTheLeaderIsKilled(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 3, 3).start()
		p.primary.contact().storeWork(1)
		p.awaitCaughtUp()
		leader := p.standby.awaitLeaderOf(0)
		p.primary.killNodes()
		reports := make(chan api.Promotion, 2)
		for _, n := range p.standby.Nodes {
			w.running.Go(func() {
				var report api.Promotion
				err := w.Operator.Call(n, http.MethodPost, forcedPromotionPath, nil, &report)
				if n == leader {
					return
				}
				if err != nil || report.Generation != 1 {
					w.Errorf("%s reports the generation %d (error: %v)", n.Name, report.Generation, err)
				}
				reports <- report
			})
		}
		time.Sleep(Between(w.Random("scenario"), 0, 10*time.Millisecond))
		leader.Kill()
		one, other := <-reports, <-reports
		if !slices.EqualFunc(one.Groups, other.Groups, func(x, y api.PromotionGroup) bool { return x.Position == y.Position }) {
			w.Errorf("two nodes report the positions %+v and %+v", one.Groups, other.Groups)
		}
		for _, n := range p.standby.Running() {
			n.storeWork(1)
		}
	})
}

func TestAStandbyParksAClientUntilThePromotionOrTheHandshakeTimeout(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		n := p.standby.Nodes[0]
		n.Config.StandbyClients = "park"
		p.start()
		began := time.Now()
		refusal, _ := errors.AsType[*amqp.Error](n.admitsClient())
		if refusal == nil || refusal.Code != amqp.ConnectionForced || refusal.Reason != "CONNECTION_FORCED - standby, not promoted" {
			w.Errorf("a client whose time is up gets %v", refusal)
		}
		if held := time.Since(began); held < 5*time.Second {
			w.Errorf("the client was parked for only %v", held)
		}
		admitted := make(chan error, 1)
		go func() { admitted <- n.admitsClient() }()
		time.Sleep(time.Second)
		n.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		w.Must("admit the parked client", nextFrom(w, "the parked client", admitted))
	})
}

// Just after a start or a promotion, a node answers its peers before the system group lists it as up.
func TestUnpairingReachesANodeThatHasNotRegisteredYet(t *testing.T) {
	Run(t, 2, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).start()
		p.awaitCaughtUp()
		leader := p.primary.awaitLeaderOf(0)
		late, asked := leader.neighbour(), leader.neighbour().neighbour()
		p.standby.killNodes()
		late.Kill()
		time.Sleep(noticeTime)
		asked.mustRefuse(http.MethodPost, "/api/link/standby/unpair", `{"force":true}`, "is unreachable")
		w.Network.SetDelay(late.Name, leader.Name, 2*time.Second)
		late.Start()
		time.Sleep(1500 * time.Millisecond)
		asked.mustSubmit(http.MethodPost, "/api/link/standby/unpair", `{"force":true}`)
	})
}
