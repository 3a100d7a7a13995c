package simulation

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// removeStreamFiles restarts a node without the messages of its streams.
func (n *Node) removeStreamFiles() {
	n.Stop()
	n.world.Must("remove the streams' files", n.disk.RemoveAll(dataDir+"/"+datadir.StreamsDir))
	n.Start()
}

func TestAStandbyWithoutMessagesOfAStreamTakesOverOnlyIfThePrimaryLacksThemToo(t *testing.T) {
	runCases(t, map[string]bool{"the primary has them": true, "both have lost them": false}, func(w *World, primaryHasThem bool) {
		p := startWitnessedSites(w, 1)
		c := p.primary.contact().openClient("")
		c.declare("stream", "stream")
		bodies := []string{stockBody(0), stockBody(1)}
		for _, body := range bodies {
			c.store("stream", body)
		}
		hangUp(c.conn)
		time.Sleep(5 * time.Second)
		heal := partition(w, Names(p.primary.Nodes), Names(p.standby.Nodes))
		standby := p.standby.Nodes[0]
		standby.removeStreamFiles()
		time.Sleep(faultDetection)
		standby.mustRefuse(http.MethodPost, switchoverPath, "{}", "this standby is incomplete")
		if plan := mustGet[api.LinkPlan](standby, "/api/link/plan"); plan.Incomplete == "" || plan.Loss != nil {
			w.Errorf("the plan is %+v", plan)
		}
		if !primaryHasThem {
			p.primary.Nodes[0].removeStreamFiles()
		}
		heal()
		p.primary.contact().awaitText(protectionPath, "the other takes over and nothing is lost")
		p.primary.killNodes()
		w.Await("the standby serves", standby.admitsClient)
		if primaryHasThem {
			wantBodies(standby.openClient(""), "stream", bodies)
		}
	})
}

func TestAnIdleStandbyWhoseDiskHangsIsNoProtection(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		primary := p.primary.contact()
		primary.awaitText(protectionPath, "the other takes over and nothing is lost")
		time.Sleep(10 * time.Second)
		p.standby.delayLogSyncs(faultDetection + 10*time.Second)
		time.Sleep(faultDetection)
		w.Must("ask for the protection", primary.shows(protectionPath, true, "its disks do not respond"))
		p.standby.delayLogSyncs(0)
		primary.awaitText(protectionPath, "the other takes over and nothing is lost")
	})
}

func TestBothSitesNameAListenerThatTheStandbyLacks(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		p.primary.Nodes[0].Config.WebSTOMP = ":15674"
		p.primary.Start()
		p.standby.Start()
		const missing = "no settings for the listener web-stomp"
		p.primary.contact().awaitText("/api/problems", missing)
		w.Must("ask for the protection", errors.Join(
			p.primary.contact().shows(protectionPath, true, missing), p.standby.contact().shows(protectionPath, true, missing),
		))
	})
}

func TestALoadBalancerWithoutAnActiveNodeStrandsNoSidecar(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		balancer, err := w.Network.Host("balancer").Listen("tcp", amqpPort)
		w.Must("listen", err)
		w.Cleanup(func() { _ = balancer.Close() })
		w.running.Go(func() {
			for conn, err := balancer.Accept(); err == nil; conn, err = balancer.Accept() {
				_ = conn.Close()
			}
		})
		startBehindSidecar("app", []*Node{p.primary.contact(), {Name: "balancer"}}, true, false)
		time.Sleep(faultDetection)
		w.Must("ask for the protection", p.primary.contact().shows(protectionPath, true, "nothing is lost", sidecarDoubt))
	})
}

func TestAStandbyThatWouldNotTakeOverRaisesNoAlert(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(1, 1, 1)
		linkedSites{World: w}.withMemoryStore()
		w.StartSites()
		sites[0].contact().awaitSubmit(http.MethodPost, failoverPath+"enable", "{}")
		time.Sleep(faultDetection)
		for i, s := range sites {
			_, metrics, err := s.contact().getText("/metrics")
			w.Must("read the metrics", err)
			if strings.Contains(metrics, "understudy_link_protected 0") ||
				(i == 0 && !strings.Contains(metrics, "understudy_link_protected 1")) {
				w.Errorf("site %s does not show that the deployment is protected", s.Name)
			}
		}
	})
}

func TestAStandbyWithAnAlarmWaitsLongerForItsPrimary(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		standby := p.standby.contact()
		standby.shortage.Store(&shortage{resource: "disk", until: w.elapsed() + 2*time.Minute})
		p.primary.contact().awaitText(protectionPath, "would block or refuse clients")
		p.primary.killNodes()
		p.staysStandby(50 * time.Second)
		began := time.Now()
		w.Await("the standby serves", standby.admitsClient)
		w.wantWithin("the failover after that", time.Since(began), 15*time.Second)
	})
}
