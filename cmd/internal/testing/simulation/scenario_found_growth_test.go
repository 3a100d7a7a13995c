package simulation

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// withProxy builds a cluster of three nodes and a proxy, which it returns.
func withProxy(w *World) *Node {
	Cluster(3)(w)
	proxy := w.Sites[0].AddJoiner()
	proxy.Config.Role = config.RoleProxy
	proxy.Start()
	w.AwaitReady()
	return proxy
}

func TestAProxyDoesNotWaitForBodiesFromASilentReplica(t *testing.T) {
	Run(t, 1, func(w *World) {
		proxy := withProxy(w)
		for group := range uint64(3) {
			makeLeader(w.Nodes()[0], group)
		}
		Queues(w).AwaitProgress()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		ch, err := channelUntil(ctx, w, proxy.AMQPURL())
		w.Must("connect", err)
		for _, follower := range w.Nodes()[1:3] {
			follower.PowerOff()
			began := time.Now()
			if _, found, err := ch.Get("kept", true); !found || time.Since(began) > 500*time.Millisecond {
				w.Errorf("a get returns after %v; found: %v, error: %v", time.Since(began), found, err)
			}
			follower.Start()
			w.AwaitReady()
		}
	})
}

func TestSessionsAtAProxyKeepTheirConnectionsWhileEachReplicaFails(t *testing.T) {
	Run(t, 1, func(w *World) {
		proxy := withProxy(w)
		clients := startSessions(w, addVhost(w, "named", placementRule{}, api.NewVhost{}), []*Node{proxy})
		for _, n := range w.Nodes()[:3] {
			makeLeader(n, clients.vhost.Group)
			clients.AwaitProgress()
			n.Kill()
			clients.AwaitProgress()
			n.Start()
			w.AwaitReady()
		}
		if e := clients.lastBreak.Load(); e != nil {
			w.Errorf("a connection has ended: %v", e.Err)
		}
		clients.Finish()
	})
}

func TestMovesAndPullsAreCompletedAfterInterruptions(t *testing.T) {
	Run(t, 1, movesTheme.Run)
}

func TestAFragmentIsRepairedAfterTheOthersHaveForgottenAChange(t *testing.T) {
	type fields = map[string]any
	changes := []struct {
		command
		routes bool // whether amq.direct routes to the queue after the change
	}{
		{request(http.MethodPut, "/api/exchanges/wide/x", fields{"type": "fanout"}), false},
		{request(http.MethodPut, "/api/queues/wide/q", fields{"durable": true}), false},
		{request(http.MethodPost, "/api/bindings/wide/e/x/q/q", fields{}), false},
		{request(http.MethodPost, "/api/bindings/wide/e/amq.direct/e/x", fields{"routing_key": "k"}), true},
		{request(http.MethodPut, "/api/policies/wide/p", fields{"pattern": "q", "definition": fields{"max-length": 100}}), true},
		{request(http.MethodDelete, "/api/queues/wide/q", nil), false},
	}
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		vhost := addVhost(w, "wide", placementRule{Groups: 2, Replicas: 1}, api.NewVhost{Fragments: new(2)})
		stopBalancing(w)
		first := w.Nodes()[awaitGroup(w, vhost.Groups[0]).Leader-1]
		second := w.Nodes()[awaitGroup(w, vhost.Groups[1]).Leader-1]
		for _, change := range changes {
			time.Sleep(time.Second) // without clients, a request uses the fragment that its node leads
			makeRoom := second.fillDisk()
			if err := change.command(first); err == nil {
				w.Errorf("a change is answered although a fragment cannot store it")
			}
			full := second.disk
			second.Kill()
			full.FailWith(nil)
			makeRoom()
			first.Stop()
			w.Sites[0].Start()
			w.AwaitReady()
			time.Sleep(2 * time.Second)
			w.Must("publish at both fragments", checkRouting(w, change.routes, first.AMQPURL()+vhost.Name, second.AMQPURL()+vhost.Name))
		}
	})
}

// checkRouting publishes on connections that are open together, and so get different fragments.
func checkRouting(w *World, want bool, urls ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	for _, url := range urls {
		ch, err := channelUntil(ctx, w, url)
		if err != nil {
			return err
		}
		if routed, err := publishDirect(ch, "k"); err != nil || routed != want {
			return fmt.Errorf("at %s: routed: %v, error: %v", url, routed, err)
		}
	}
	return nil
}
