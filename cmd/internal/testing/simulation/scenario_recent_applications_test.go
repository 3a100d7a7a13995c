package simulation

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const sidecarDoubt = "It is not known whether all sidecars can reach the standby."

// allAnswer checks, after the time of detection, that each node's answer has some texts.
func (w *World) allAnswer(texts ...string) {
	time.Sleep(faultDetection)
	for _, n := range w.Nodes() {
		for _, text := range texts {
			w.Must("the answer of "+n.Name, n.shows(protectionPath, true, text))
		}
	}
}

func TestASidecarCountsWithoutAnOpenConnection(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(3, 1)
		w.StartSites()
		startBehindSidecar("app", sites[0].Nodes[:1], false, true)
		w.allAnswer(`"protected":true`, `needs --force.","gaps"`)
		heal := partition(w, Names(sites[1].Nodes), []string{"app"})
		w.allAnswer(`"protected":false`, "Sidecars cannot reach the standby", `"stranded_sidecars":1`)
		sites[0].contact().awaitText("/api/problems", api.ProblemSidecarStranded)
		heal()
		w.allAnswer(`"protected":true`)
	})
}

func TestTheFirstLineAdmitsAnUnverifiedSidecar(t *testing.T) {
	runCases(t, map[string]bool{"connected": false, "between requests": true}, func(w *World, perRequest bool) {
		sites := w.AddNamedSites(1, 1)
		w.StartSites()
		startBehindSidecar("app", sites[0].Nodes, true, perRequest) // it knows one address, as with a load balancer
		w.allAnswer(`"protected":true`, sidecarDoubt)
	})
}

func TestADirectConnectionCountsAfterItHasClosed(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(3, 1)
		w.StartSites()
		dial := func(network, address string) (net.Conn, error) {
			return w.Network.Host("app").DialContext(context.Background(), network, address)
		}
		for _, n := range sites[0].Nodes {
			conn, err := amqp.DialConfig(n.AMQPURL(), amqp.Config{Dial: dial})
			w.Must("connect", err)
			w.Must("disconnect", conn.Close())
		}
		w.allAnswer(`"protected":true`, `"noticing":0`, `"recent_direct_hosts":1`)
	})
}

func TestASidecarReachesAFrozenPrimaryThatHasBecomeTheStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		sites := w.AddNamedSites(1, 1)
		w.AddWitness()
		w.StartSites()
		w.EnableFailover(sites[0])
		app := startBehindSidecar("app", w.Nodes(), false, false)
		w.allAnswer(`"protected":true`)
		var thaw func()
		if primary := sites[0].Nodes[0]; exactReplay(w) {
			thaw = primary.freeze()
		} else { // Go's ordinary runtime cannot pause a node, and the others see the same silence in a partition
			thaw = partition(w, []string{primary.Name}, []string{"app", WitnessName, sites[1].Nodes[0].Name})
		}
		w.Must("send a request that stalls", app.request())
		thaw()
		w.AwaitProtected(sites[1])
		time.Sleep(time.Minute)
		w.allAnswer(`"protected":true`)
	})
}

func TestASidecarKeepsItsPublishesForAFarSiteThatIsDown(t *testing.T) {
	Run(t, 1, func(w *World) {
		a, b, c := threeSites(w)
		a.contact().storeWork(1)
		c.contact().awaitWorkCount(1)
		app := startBehindSidecar("app", w.Nodes(), false, false)
		time.Sleep(noticeTime)
		c.killNodes()
		w.Must("publish", app.channel.Publish("", "work", false, false, amqp.Publishing{}))
		time.Sleep(30 * time.Second)
		a.killNodes()
		b.killNodes()
		c.Start()
		c.contact().awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		c.contact().awaitWorkCount(2)
	})
}
