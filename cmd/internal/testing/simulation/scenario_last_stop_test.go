package simulation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

func TestAStopThatEndsAQuorumLosesNoUnconfirmedPublish(t *testing.T) {
	// The client is at the node "kept". first and second are the other two nodes.
	for name, stop := range map[string]func(kept, first, second *Node){
		"one after the other": func(_, first, second *Node) {
			first.Stop()
			second.Stop()
		},
		"with a kill during the wait for a job": func(_, first, second *Node) {
			second.holdJob("")
			defer beginStop(second)()
			time.Sleep(time.Second)
			first.Kill()
		},
		"together":          func(_, first, second *Node) { beginStop(first, second)() },
		"the whole cluster": func(kept, first, second *Node) { beginStop(kept, first, second)() },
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

func TestAStopThatEndsAQuorumLosesNoUnconfirmedPublishWhateverElseHappens(t *testing.T) {
	// Each case prepares the stop of the last node, while the client is at the node "kept".
	runCases(t, map[string]func(kept, first *Node) (end func()){
		"an alarm": func(kept, first *Node) func() {
			first.Stop()
			kept.shortage.Store(&shortage{resource: "memory", until: kept.world.elapsed() + 3*noticeTime})
			time.Sleep(noticeTime)
			return nothing
		},
		"a move": func(kept, first *Node) func() {
			kept.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
			first.Stop()
			return nothing
		},
		"a voter with a full disk": func(kept, first *Node) func() {
			makeRoom := first.fillDisk()
			first.awaitText("/api/problems", api.ProblemReadOnly)
			return func() {
				kept.Stop() // that would lose publishes which had waited for room
				makeRoom()
			}
		},
	}, func(w *World, prepare func(kept, first *Node) func()) {
		s := startSiteOfGroups(w, 3, 2)
		last := s.awaitLeaderOf(1)
		others := s.without(last)
		others[0].wantNoLossBy("", func() {
			end := prepare(others[0], others[1])
			last.Stop()
			time.Sleep(2 * noticeTime)
			end()
		})
	})
}

func TestAStopDoesNotCountOnAVoterThatOnlyTheStoppingNodeReaches(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		kept, stopping, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		reconnect := partition(w, []string{kept.Name}, []string{third.Name})
		time.Sleep(3 * noticeTime)
		kept.wantNoLossBy("", func() {
			stopping.Stop()
			time.Sleep(3 * noticeTime)
			reconnect()
		})
	})
}

func TestAStopDoesNotCountOnAVoterWithAnEmptyDisk(t *testing.T) {
	// Each seed gives the voter more time to ask the others what it has lost.
	RunVariants(t, 4, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		kept, stopping, third := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		third.Stop()
		third.replaceDisk()
		kept.wantNoLossBy("", func() {
			third.Start()
			time.Sleep(time.Duration(w.seed) * 50 * time.Millisecond)
			stopping.Stop()
		})
	})
}

func TestAStopThatEndsAQuorumHurriesTheDrainOfANodeThatStopsLater(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		only.holdJob("single")
		openHolding := func(n *Node, vhost string) (func(string) error, func(), error) {
			conn, err := n.dialAMQP(vhost, nil)
			if err == nil && only.Running() && other.Running() {
				holdExclusiveMessage(conn)
			}
			return openUnconfirmedOn(conn, err)
		}
		other.wantNoLossOf(openHolding, "single", func() {
			defer beginStop(only)()
			time.Sleep(4700 * time.Millisecond) // the job's time ends after 5 s
			other.Stop()
		})
	})
}

// holdExclusiveMessage takes a message that delays the connection's close, unless the connection fails.
func holdExclusiveMessage(conn *amqp.Connection) {
	if ch, err := conn.Channel(); err == nil {
		q, _ := ch.QueueDeclare("", false, false, true, false, nil)
		_ = ch.Publish("", q.Name, false, false, amqp.Publishing{})
		_, _ = ch.Consume(q.Name, "", false, false, false, false, nil)
	}
}

func TestAStopOfTheWholeClusterRepeatsNoJobThatIsAcknowledgedInTime(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		job := other.holdJob("")
		time.Sleep(noticeTime)
		awaitStop := beginStop(only.Site.Nodes...)
		time.Sleep(4 * time.Second)
		w.Must("acknowledge the job", job.Ack(false))
		awaitStop()
		only.Site.Start()
		w.AwaitReady()
		time.Sleep(noticeTime)
		only.awaitText("/api/queues/%2F/jobs", `"messages":0,`)
	})
}

func TestAStopDoesNotWaitForAFailedNodeThatNoQuorumNeeds(t *testing.T) {
	runCases(t, map[string]func(*Node){"a kill": (*Node).Kill, "a loss of power": (*Node).PowerOff}, func(w *World, fail func(*Node)) {
		s := startSiteOfGroups(w, 5, 1)
		voters := s.Nodes[0].awaitLayout(threeAmong(s.Nodes))[0].Voters
		leader := s.awaitLeaderOf(1)
		makeLeader(leader, 0)
		outsiders := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return slices.Contains(voters, n.Config.NodeID) })
		fail(outsiders[0])
		began := time.Now()
		outsiders[1].Stop()
		w.wantWithin("the stop", time.Since(began), 1500*time.Millisecond)
	})
}

func TestAStopThatEndsAQuorumLosesNoPresettledMessage(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 30)
		other.wantNoLossOf((*Node).openPresettled, "single", only.Stop)
	})
}

func TestAStopThatEndsAQuorumLeavesTheUnconfirmedPublishesToTheStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 3)
		kept := p.primary.Nodes[0]
		stopPublisher := kept.publishUnconfirmed((*Node).openUnconfirmed, "")
		time.Sleep(time.Second)
		p.primary.Nodes[1].Stop()
		p.primary.Nodes[2].Stop()
		p.awaitFailover(time.Minute)
		p.standby.contact().wantEvents("", stopPublisher())
	})
}

// startWithOnlyReplica starts three nodes with the unreplicated vhost "single". It returns that vhost's node and another.
func startWithOnlyReplica(w *World, drainSeconds float64) (only, other *Node) {
	s := w.AddSite("a", 3)
	for _, n := range s.Nodes {
		n.Config.DrainSeconds = drainSeconds
		n.stopTime = n.Config.Drain()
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
			defer beginStop(only)()
			other.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) {
				only, other := startWithOnlyReplica(w, 30)
				bystander := only.Site.without(only, other)[0].openClient("")
				bystander.publishWithoutConfirm()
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
			defer beginStop(only)()
			time.Sleep(2500 * time.Millisecond)
			reconnect()
		})
	})
}

func TestAStopThatEndsAQuorumWaitsForANodeThatReconnects(t *testing.T) {
	runCases(t, map[string]bool{"it has run for long": false, "it has just restarted": true}, func(w *World, restarted bool) {
		only, other := startWithOnlyReplica(w, 30)
		if restarted {
			other.Stop()
			other.Start()
			w.AwaitReady()
		}
		other.wantNoLossBy("single", func() {
			reconnect := partition(w, []string{other.Name}, []string{only.Name})
			w.Network.Reset(other.Name, only.Name)
			defer beginStop(only)()
			time.Sleep(500 * time.Millisecond)
			reconnect()
		})
	})
}

func TestAStopThatEndsAQuorumTellsANodeThatStartsDuringTheLastCheckpoint(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 30)
		only.Stop()
		only.TuneRaft = func(o *replication.Options) {
			leave := o.Leaving
			o.Leaving = func(ctx context.Context) {
				time.Sleep(noticeTime) // the checkpoint is slow
				leave(ctx)
			}
		}
		only.Start()
		w.AwaitReady()
		other.wantNoLossBy("single", func() {
			other.Stop()
			defer beginStop(only)()
			time.Sleep(time.Second)
			other.Start()
		})
	})
}

func TestTwoNodesThatStopTogetherLeaveTheLeadershipToAThird(t *testing.T) {
	RunVariants(t, 3, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		kept := s.Nodes[w.seed%3]
		before := kept.timesLogged("leader changed")
		beginStop(s.without(kept)...)()
		const groups, handovers = 2, 4 // each node hands over twice
		if changes := kept.timesLogged("leader changed") - before; changes > groups*handovers*2 {
			w.Errorf("the leaders have changed %d times", changes)
		}
	})
}

func TestAStopDoesNotWaitForANodeThatHasJustStopped(t *testing.T) {
	Run(t, 1, func(w *World) {
		for _, n := range startSiteOfGroups(w, 3, 1).Nodes[:2] {
			began := time.Now()
			n.Stop()
			if took := time.Since(began); took > 2*time.Second {
				w.Errorf("the stop of %s took %v", n.Name, took)
			}
		}
	})
}

func TestAStopThatEndsAQuorumLetsAJobPublishThroughAnotherNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 10)
		results := other.openClient("single")
		results.declare("classic", "results")
		results.publishWithoutConfirm()
		job := only.holdJob("single")
		defer beginStop(only)()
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
		defer beginStop(only)()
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
		client.publishWithoutConfirm()
		s.Nodes[1].holdJob("")
		awaitStop := beginStop(s.Nodes[1])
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
		client.publishWithoutConfirm()
		reconnect := partition(w, []string{s.Nodes[2].Name}, peersOf(s.Nodes[2]))
		awaitStop := beginStop(s.Nodes[1])
		time.Sleep(2600 * time.Millisecond)
		reconnect()
		awaitStop()
		client.store("jobs", "another job")
	})
}

func TestAStopThatLeavesAQuorumClosesNoClientOfAnotherNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 1)
		voters := s.Nodes[0].awaitLayout(threeAmong(s.Nodes))[0].Voters
		voter := s.Nodes[voters[0]-1]
		outsider := s.Nodes[slices.IndexFunc(s.Nodes, func(n *Node) bool { return !slices.Contains(voters, n.Config.NodeID) })]
		var clients []scriptedClient
		for _, n := range s.without(voter, outsider) {
			client := n.openClient("")
			client.publishWithoutConfirm()
			clients = append(clients, client)
		}
		beginStop(voter, outsider)()
		time.Sleep(noticeTime)
		if slices.ContainsFunc(clients, func(c scriptedClient) bool { return c.conn.IsClosed() }) {
			w.Errorf("a client was closed")
		}
	})
}
