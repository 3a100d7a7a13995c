package simulation

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestAQueueOutlastsTheSilenceOfItsUsersNode(t *testing.T) {
	stalls := map[string]func(*Node) (end func()){
		"network": func(n *Node) func() { return partition(n.world, []string{n.Name}, peersOf(n)) },
		"disk": func(n *Node) func() {
			(&Site{Nodes: []*Node{n}}).delayLogSyncs(3 * time.Second)
			return func() { (&Site{Nodes: []*Node{n}}).delayLogSyncs(0) }
		},
	}
	runCases(t, stalls, func(w *World, stall func(*Node) func()) {
		s := w.addSiteOfGroups("a", 3, 1)
		s.Start()
		w.AwaitReady()
		time.Sleep(5 * time.Second)
		leader := s.awaitLeaderOf(1)
		follower := leader.neighbour()
		_, err := follower.openClient("").QueueDeclare("brief", true, false, false, false, amqp.Table{"x-expires": int32(2500)})
		w.Must("declare the queue", err)
		heal := stall(follower)
		leader.storeWork(1)
		time.Sleep(4 * time.Second)
		heal()
		_, err = leader.openClient("").QueueDeclarePassive("brief", true, false, false, false, nil)
		w.Must("find the queue", err)
	})
}

func TestAQueueOutlastsTheSlownessOfItsUsersNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		time.Sleep(5 * time.Second)
		leader := s.awaitLeaderOf(1)
		follower := leader.neighbour()
		client := follower.openClient("")
		arguments := amqp.Table{"x-expires": int32(2300)}
		for delay := time.Duration(0); delay <= 2500*time.Millisecond; delay += 250 * time.Millisecond { // too gradual for a silence
			w.Network.SetDelay(leader.Name, follower.Name, delay)
			time.Sleep(time.Second)
		}
		_, err := client.QueueDeclare("brief", true, false, false, false, arguments)
		w.Must("declare the queue", err)
		for range 4 {
			_, err = client.QueueDeclarePassive("brief", true, false, false, false, arguments)
			w.Must("renew the queue at once", err)
		}
		w.Network.SetDelay(leader.Name, follower.Name, w.Network.Delay(follower.Name, leader.Name))
	})
}
