package simulation

import (
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestASidecarLeavesANodeToWhichOnlySmallPacketsPass(t *testing.T) {
	type fault struct {
		toNode bool
		bound  time.Duration
	}
	faults := map[string]fault{
		"to the node":   {true, 25 * time.Second}, // two of the library's heartbeats
		"from the node": {false, 4 * time.Second},
	}
	runCases(t, faults, func(w *World, f fault) {
		struck := startSiteOfGroups(w, 3, 1).contact()
		time.Sleep(5 * time.Second)
		application := startBehindSidecar("app", []*Node{struck}, false, false).channel
		_, declareErr := application.QueueDeclare("work", true, false, false, false, nil)
		deliveries, consumeErr := application.Consume("work", "", true, false, false, false, nil)
		w.Must("consume", errors.Join(declareErr, consumeErr))
		time.Sleep(10 * time.Second) // the sidecar learns the other addresses
		from, to := struck.Name, "app"
		if f.toNode {
			from, to = to, from
		}
		defer w.Network.LimitPackets(from, to, 3000)()
		began := time.Now()
		w.Must("publish", application.Publish("", "work", false, false, amqp.Publishing{Body: make([]byte, 5000)}))
		if d := nextFrom(w, "the delivery", deliveries); len(d.Body) != 5000 {
			w.Errorf("the application has noticed the move")
		}
		w.wantWithin("the delivery", time.Since(began), f.bound)
	})
}
