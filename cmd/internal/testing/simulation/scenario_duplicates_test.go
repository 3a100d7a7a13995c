package simulation

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

const deduplicatingTopology = `{
	"exchanges": [{"vhost": "/", "name": "x", "type": "x-message-deduplication", "durable": true, "arguments": {"x-cache-size": 9}}],
	"queues": [
		{"vhost": "/", "name": "bound", "durable": true},
		{"vhost": "/", "name": "own", "durable": true, "arguments": {"x-message-deduplication": true}}
	],
	"bindings": [{"vhost": "/", "source": "x", "destination": "bound", "destination_type": "queue", "routing_key": ""}]
}`

// publishKeys sends each key to the exchange "x" and the queue "own", by both protocols.
func publishKeys(n *Node, keys ...string) {
	const header = "x-deduplication-header"
	w := n.world
	w.Await("the node admits clients", n.admitsClient)
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	c := n.openClient("")
	session := n.openSession10()
	for _, to := range [][2]string{{"x", "/exchanges/x"}, {"", "/queues/own"}} {
		exchange, address := to[0], to[1]
		sender, err := session.NewSender(ctx, address, nil)
		w.Must("attach a sender", err)
		for _, key := range keys {
			pending, err := c.PublishWithDeferredConfirm(exchange, "own", false, false,
				amqp.Publishing{Headers: amqp.Table{header: key}, Body: []byte(key)})
			w.Must("publish", err)
			nextFrom(w, "a confirm", pending.Done())
			if !pending.Acked() {
				w.Errorf("%s is not confirmed at %s", key, address)
			}
			for _, m := range []*amqp10.Message{
				{Value: "annotation", Annotations: amqp10.Annotations{header: key}},
				{Value: "property", ApplicationProperties: map[string]any{header: key}},
			} {
				w.Must("send", sender.Send(ctx, m, nil))
			}
		}
	}
}

func TestADuplicateIsDroppedAfterALeaderChangeAndASynchronousFailover(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).start()
		p.requireSync("block")
		leader := p.primary.awaitLeaderOf(1)
		leader.mustSubmit(http.MethodPost, "/api/definitions", deduplicatingTopology)
		publishKeys(leader, "a")

		leader.Kill()
		publishKeys(p.primary.awaitLeaderOf(1), "a", "b")

		p.primary.killNodes()
		n := p.standby.contact()
		n.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		publishKeys(n, "a", "b", "c")
		c := n.openClient("")
		for _, queue := range []string{"bound", "own"} {
			var bodies []string
			for d, ok, _ := c.Get(queue, true); ok; d, ok, _ = c.Get(queue, true) {
				bodies = append(bodies, string(d.Body))
			}
			if strings.Join(bodies, " ") != "a b c" {
				w.Errorf("the queue %s has %q", queue, bodies)
			}
		}
	})
}

func TestTheConsumerTimeoutOfAGroupIsThatOfItsLeader(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addSiteOfGroups("a", 3, 1)
		for _, n := range s.Nodes {
			n.Config.ConsumerTimeoutSeconds = float64(4 + n.Config.NodeID)
		}
		s.Start()
		w.Await("the node admits clients", s.contact().admitsClient)
		s.contact().storeWork(1)
		time.Sleep(2 * time.Second)
		s.awaitLeaderOf(1).Kill()
		c := s.awaitLeaderOf(1).openClient("")
		closed := c.NotifyClose(make(chan *amqp.Error, 1))
		nextFrom(w, "a delivery", c.subscribe("work", false))
		err := nextFrom(w, "the timeout", closed)
		if want := fmt.Sprintf("used: %v000 ms", s.awaitLeaderOf(1).Config.ConsumerTimeoutSeconds); !strings.Contains(err.Reason, want) {
			w.Errorf("the channel ends with %v, want %q", err, want)
		}
	})
}
