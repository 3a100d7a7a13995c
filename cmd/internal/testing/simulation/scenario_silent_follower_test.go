package simulation

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestAQueueOutlastsTheSilenceOfItsUsersNode(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addSiteOfGroups("a", 3, 1)
		s.Start()
		w.AwaitReady()
		time.Sleep(5 * time.Second)
		leader := s.awaitLeaderOf(1)
		follower := leader.neighbour()
		_, err := follower.openClient("").QueueDeclare("brief", true, false, false, false, amqp.Table{"x-expires": int32(2500)})
		w.Must("declare the queue", err)
		heal := partition(w, []string{follower.Name}, peersOf(follower))
		time.Sleep(4 * time.Second)
		heal()
		_, err = leader.openClient("").QueueDeclarePassive("brief", true, false, false, false, nil)
		w.Must("find the queue", err)
	})
}
