package simulation

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/replication"
)

func TestAnInterruptedRemovalOfALeaderLeavesItsGroupUsableAtAllNodes(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 1)
		s.Nodes[0].awaitLayout(threeAmong(s.Nodes))
		g := awaitGroup(w, 1)
		remote := s.Nodes[slices.IndexFunc(s.Nodes, func(n *Node) bool { return !slices.Contains(g.Voters, n.Config.NodeID) })]
		s.Nodes[g.Leader-1].leaving.Store(true)
		// A removal begins with the system group.
		raft := remote.process.started.Load().Groups().Node()
		w.Must("remove the leader", raft.Change(context.Background(), 0, replication.Remove, g.Leader, ""))
		time.Sleep(3 * noticeTime)
		remote.storeWork(1)
	})
}

func TestClientsOfAProxyNoticeNoRestartOfAnotherNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		accepts := load.Manner{Verdict: func(uint64) load.Verdict { return load.Accept }} // so nothing is redelivered
		clients := startTrafficAt([]*Node{s.joinProxy()}, "", lightOptions(w, "clients",
			load.Queue{Name: "single", Producers: 2, Consumers: 1, Manner: accepts},
			load.Queue{Name: "shared", Producers: 2, Consumers: 3, Manner: accepts},
		))
		for _, end := range []func(*Node){(*Node).Kill, (*Node).Stop} {
			for _, n := range s.Nodes[:3] {
				clients.AwaitProgress()
				end(n)
				clients.AwaitProgress()
				n.Start()
				w.AwaitReady()
			}
		}
		clients.StopProducers()
		time.Sleep(noticeTime) // the consumers receive the rest
		clients.StopConsumers()
		if r := checker.Check(clients.History, clients.Single); !r.OK() || r.Redelivered+r.Unknown > 0 || clients.Breaks() > 0 {
			w.Errorf("%d connections have ended; %v: %v", clients.Breaks(), r, r.Examples)
		}
	})
}

// Each new leader waits 4.5 s before it declares a node down. So elections keep the exclusive queue
// of a dead proxy's client locked, and that client must not get 405 meanwhile.
func TestADeclarationOutlastsElectionsAfterItsOwnersProxyDies(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		lost, reconnected := s.joinProxy(), s.joinProxy().openClient("")
		declare := func(c scriptedClient) error {
			_, err := c.QueueDeclare("mine", false, false, true, false, nil)
			return err
		}
		w.Must("declare the queue", declare(lost.openClient("")))
		lost.Kill()
		declared := make(chan error, 1)
		go func() { declared <- declare(reconnected) }()
		for range 6 {
			time.Sleep(2 * time.Second)
			leader := s.awaitLeaderOf(1)
			transfer := api.Transfer{Group: 1, ID: leader.neighbour().Config.NodeID}
			w.Must("transfer the leadership", w.Operator.Call(leader, http.MethodPost, "/api/cluster/transfer-leader", transfer, nil))
		}
		w.Must("declare the queue again", nextFrom(w, "the declaration", declared))
	})
}

// The standby never calls the proxy. Without the witness, it first calls only a follower of the
// system group, and then no node.
func TestAProxyHasTheLeaseExactlyWhileAnyNodeOfItsSiteHas(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).withStore(witness.NewMemory()).start()
		proxy := p.primary.AddJoiner()
		proxy.Config.Role = config.RoleProxy
		proxy.Config.Witness = p.primary.contact().Config.Witness
		p.start().protect()
		closed := proxy.openClient("").conn.NotifyClose(make(chan *amqp.Error, 1))

		leader := p.primary.awaitLeaderOf(0)
		healTwo := partition(w, Names([]*Node{leader, leader.neighbour()}), Names(p.standby.Nodes))
		p.cutWitnessFrom(w.Nodes())
		time.Sleep(failoverBound) // longer than any lease
		if len(closed) > 0 {
			w.Must("keep the client while another node has the lease", <-closed)
		}

		healAll := p.cutLink()
		const why = "reaches neither its standby nor the witness"
		if reason := nextFrom(w, "the end of the connection", closed); reason == nil || !strings.Contains(reason.Reason, why) {
			w.Errorf("the client was closed with %v", reason)
		}
		if proxy.admitsClient() == nil || w.Operator.Ready(proxy) == nil {
			w.Errorf("the proxy admits clients without a lease")
		}
		healTwo()
		healAll()
		clients := startTrafficAt([]*Node{proxy}, "", trickle("orders"))
		clients.AwaitProgress()
		clients.Finish()
	})
}

func TestAConsumerAtAProxyPausesBrieflyWhenAReplicaRestarts(t *testing.T) {
	Run(t, 1, func(w *World) {
		c := withProxy(w).openClient("")
		c.declare("classic", "work")
		for range 1500 {
			c.send("work", "a job")
		}
		c.store("work", "the last job")
		w.Must("set the prefetch", c.Qos(1, 0, false))
		deliveries := c.subscribe("work", false)
		var longest time.Duration
		last := time.Now()
		stop := repeatInBackground(20*time.Millisecond, func() {
			select {
			case d := <-deliveries:
				if err := d.Ack(false); err != nil {
					w.Errorf("the consumer has ended: %v", err)
				}
			case <-time.After(noticeTime):
			}
			longest = max(longest, time.Since(last))
			last = time.Now()
		})
		w.Cleanup(stop)
		for _, n := range w.Nodes()[:3] {
			n.Stop()
			time.Sleep(time.Second)
			n.Start()
			w.AwaitReady()
			time.Sleep(time.Second)
		}
		stop()
		w.wantWithin("the longest pause", longest, 500*time.Millisecond)
	})
}
