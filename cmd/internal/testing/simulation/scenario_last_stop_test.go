package simulation

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// publishUnconfirmed publishes numbers to the queue "events" without confirms, and reconnects at once. The result
// stops that, and returns the numbers that were sent before the publisher saw a close.
func (n *Node) publishUnconfirmed(vhost string) (stop func() (sent []string)) {
	const interval = 5 * time.Millisecond
	var sent []string
	stopped, done := make(chan struct{}), make(chan struct{})
	goesOn := func() bool {
		select {
		case <-stopped:
			return false
		case <-time.After(interval):
			return true
		}
	}
	go func() {
		defer close(done)
		for goesOn() {
			conn, err := n.dialAMQP(vhost, nil)
			if err != nil {
				continue
			}
			for ch, err := conn.Channel(); err == nil && goesOn(); {
				body := strconv.Itoa(len(sent))
				if err = ch.Publish("", "events", false, false, amqp.Publishing{Body: []byte(body)}); err == nil {
					sent = append(sent, body)
				}
			}
			_ = conn.Close()
		}
	}()
	return func() []string {
		close(stopped)
		<-done
		return sent
	}
}

// stopTogether stops nodes concurrently.
func stopTogether(nodes ...*Node) {
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(n.Stop)
	}
	all.Wait()
}

func TestAStopThatEndsAQuorumLosesNoUnconfirmedPublish(t *testing.T) {
	// The client is at the node "kept". first and second are the other two nodes.
	for name, stop := range map[string]func(kept, first, second *Node){
		"one after the other": func(_, first, second *Node) {
			first.Stop()
			second.Stop()
		},
		"with a kill during the wait for a job": func(_, first, second *Node) {
			second.holdJob("")
			defer second.beginStop()()
			time.Sleep(time.Second)
			first.Kill()
		},
		"together":          func(_, first, second *Node) { stopTogether(first, second) },
		"the whole cluster": func(kept, first, second *Node) { stopTogether(kept, first, second) },
	} {
		for kept := range 3 {
			t.Run(fmt.Sprint(name, "/", kept), func(t *testing.T) {
				Run(t, 1, func(w *World) {
					s := startSiteOfGroups(w, 3, 1)
					others := s.without(s.Nodes[kept])
					s.Nodes[kept].wantNoLossBy("", func() { stop(s.Nodes[kept], others[0], others[1]) })
				})
			})
		}
	}
}

func TestAStopThatFollowsAFailureLosesNoUnconfirmedPublish(t *testing.T) {
	for name, fail := range map[string]func(*Node){"a kill": (*Node).Kill, "a loss of power": (*Node).PowerOff} {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				s := startSiteOfGroups(w, 3, 1)
				fail(s.Nodes[0])
				time.Sleep(3 * noticeTime) // the failure itself may close clients
				s.Nodes[1].wantNoLossBy("", s.Nodes[2].Stop)
			})
		})
	}
}

// startWithOnlyReplica starts three nodes with the unreplicated vhost "single". It returns that vhost's node and another.
func startWithOnlyReplica(w *World, drainSeconds float64) (only, other *Node) {
	s := w.AddSite("a", 3)
	for _, n := range s.Nodes {
		n.Config.DrainSeconds = drainSeconds
	}
	s.Start()
	w.AwaitReady()
	group := addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}).Group
	only = s.Nodes[awaitGroup(w, group).Leader-1]
	return only, s.without(only)[0]
}

// holdJob has a client of the node take a job, which delays the node's stop until it is acknowledged.
func (n *Node) holdJob(vhost string) amqp.Delivery {
	c := n.openClient(vhost)
	c.declare("classic", "jobs")
	c.store("jobs", "a job")
	return nextFrom(n.world, "the job", c.subscribe("jobs", false))
}

// beginStop starts the node's stop. The result waits for its end.
func (n *Node) beginStop() (wait func()) {
	var stopping sync.WaitGroup
	stopping.Go(n.Stop)
	return stopping.Wait
}

func TestTheStopOfAnOnlyReplicaLosesNoUnconfirmedPublishAndSparesOtherVhosts(t *testing.T) {
	for name, stop := range map[string]func(only, other *Node){
		"at once": func(only, _ *Node) { only.Stop() },
		"after a long job": func(only, _ *Node) {
			only.holdJob("single")
			only.Stop()
		},
		"while the publisher's node restarts": func(only, other *Node) {
			only.holdJob("single")
			other.Stop()
			time.Sleep(noticeTime)
			defer only.beginStop()()
			other.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				only, other := startWithOnlyReplica(w, 30)
				bystander := only.Site.without(only, other)[0].openClient("")
				other.wantNoLossBy("single", func() { stop(only, other) })
				if bystander.conn.IsClosed() {
					w.Errorf("the client of a replicated vhost was closed")
				}
			})
		})
	}
}

// The partition can cost other vhosts an election, so this test has no bystander.
func TestAStopThatEndsAQuorumWaitsForABrieflySilentNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 30)
		other.wantNoLossBy("single", func() {
			reconnect := partition(w, []string{other.Name}, peersOf(other))
			defer only.beginStop()()
			time.Sleep(2500 * time.Millisecond)
			reconnect()
		})
	})
}

func TestAStopThatEndsAQuorumLetsAJobPublishThroughAnotherNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		results := other.openClient("single")
		results.declare("classic", "results")
		job := only.holdJob("single")
		defer only.beginStop()()
		time.Sleep(2 * time.Second)
		results.store("results", "the result")
		w.Must("acknowledge the job", job.Ack(false))
	})
}

func TestAStopThatEndsOneFragmentRefusesNoClientOfTheOthers(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		fragments := 3
		vhost := addVhost(w, "split", placementRule{Groups: fragments, Replicas: 1}, api.NewVhost{Fragments: &fragments})
		only := w.Sites[0].Nodes[awaitGroup(w, vhost.Group).Leader-1]
		other := w.Sites[0].without(only)[0]
		lagging := amqp.Config{Dial: func(network, address string) (net.Conn, error) {
			conn, err := w.Clients.DialContext(context.Background(), network, address)
			return laggingConn{conn, time.Second}, err
		}}
		for range 2 * fragments { // their late answers to the close prolong the stop
			slow, err := amqp.DialConfig(other.AMQPURL()+"split", lagging)
			w.Must("connect", err)
			w.Cleanup(func() { hangUp(slow) })
		}
		defer only.beginStop()()
		time.Sleep(500 * time.Millisecond)
		for range 4 * fragments {
			other.openClient("split")
		}
	})
}

func TestAStopDuringWhichAVoterReturnsClosesNoClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		s.Nodes[2].Stop()
		client := s.Nodes[0].openClient("")
		s.Nodes[1].holdJob("")
		awaitStop := s.Nodes[1].beginStop()
		time.Sleep(time.Second)
		s.Nodes[2].Start()
		awaitStop()
		client.store("jobs", "another job")
	})
}

func TestAStopThatMeetsABrieflySilentVoterClosesNoClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		client := s.Nodes[0].openClient("")
		client.declare("classic", "jobs")
		reconnect := partition(w, []string{s.Nodes[2].Name}, peersOf(s.Nodes[2]))
		awaitStop := s.Nodes[1].beginStop()
		time.Sleep(2600 * time.Millisecond)
		reconnect()
		awaitStop()
		client.store("jobs", "another job")
	})
}

// wantNoLossBy checks that a publisher without confirms at this node loses nothing, if stop ends its vhost's quorum
// for a long time.
func (n *Node) wantNoLossBy(vhost string, stop func()) {
	w := n.world
	n.openClient(vhost).declare("classic", "events")
	stopPublisher := n.publishUnconfirmed(vhost)
	time.Sleep(time.Second)
	stop()
	time.Sleep(20 * time.Second)
	n.Site.Start()
	w.AwaitReady()
	time.Sleep(noticeTime)
	sent := stopPublisher()
	deliveries := n.openClient(vhost).subscribe("events", true)
	var stored []string
	for len(stored) == 0 || stored[len(stored)-1] != sent[len(sent)-1] {
		stored = append(stored, string(nextFrom(w, "a message", deliveries).Body))
	}
	if !slices.Equal(stored, sent) {
		w.Errorf("%d messages were sent, but the queue has %d, or another order", len(sent), len(stored))
	}
}

func TestAStopThatLeavesAQuorumClosesNoClientOfAnotherNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 1)
		voters := s.Nodes[0].awaitLayout(threeAmong(s.Nodes))[0].Voters
		voter := s.Nodes[voters[0]-1]
		outsider := s.Nodes[slices.IndexFunc(s.Nodes, func(n *Node) bool { return !slices.Contains(voters, n.Config.NodeID) })]
		var clients []scriptedClient
		for _, n := range s.without(voter, outsider) {
			clients = append(clients, n.openClient(""))
		}
		stopTogether(voter, outsider)
		time.Sleep(noticeTime)
		if slices.ContainsFunc(clients, func(c scriptedClient) bool { return c.conn.IsClosed() }) {
			w.Errorf("a client was closed")
		}
	})
}
