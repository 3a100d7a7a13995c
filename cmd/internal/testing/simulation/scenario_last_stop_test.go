package simulation

import (
	"fmt"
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
		"after a kill": func(_, first, second *Node) {
			first.Kill()
			time.Sleep(noticeTime)
			second.Stop()
		},
		"after a loss of power": func(_, first, second *Node) {
			first.PowerOff()
			time.Sleep(noticeTime)
			second.Stop()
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

func TestTheStopOfAnOnlyReplicaLosesNoUnconfirmedPublishAndSparesOtherVhosts(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		s := w.Sites[0]
		group := addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}).Group
		only := s.Nodes[awaitGroup(w, group).Leader-1]
		other := s.without(only)[0]
		bystander := other.openClient("")
		other.wantNoLossBy("single", only.Stop)
		if bystander.conn.IsClosed() {
			w.Errorf("the client of a replicated vhost was closed")
		}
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
