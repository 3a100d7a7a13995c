//go:build interop

package fidelity

import (
	"context"
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestTheClaimsAboutClustersAreTrue(t *testing.T) {
	nodes := harness.StartRabbitMQs(t, 3)
	first, second, ours := rabbitSite(t, nodes[0]), rabbitSite(t, nodes[1]), understudy(t)
	if there, here := reachesRemoteQueue(t, first, second), reachesRemoteQueue(t, ours, ours); there || !here {
		t.Errorf("x-local-random reaches the second queue at RabbitMQ: %v, and at Understudy: %v", there, here)
	}
	for home, consumer := range map[site]site{first: second, ours: ours} {
		_, err := home.open(t, "guest").QueueDeclare("subscription", true, true, false, false, nil)
		must(t, err)
		_, err = consumer.open(t, "guest").Consume("subscription", "", false, false, false, false, nil)
		must(t, err)
	}
	r := check(t, "check", first.admin())
	must(t, r.Differs.require("exchange of the type x-local-random", "queue that is durable and auto-delete"))
	second.server.Kill9()
	ours.crashAndRestart(t)
	harness.Eventually(t, func(context.Context) error {
		if _, err := first.open(t, "guest").QueueDeclarePassive("subscription", true, true, false, false, nil); err == nil {
			return errors.New("the queue has survived its consumer's node at RabbitMQ too")
		}
		return nil
	})
	ours.open(t, "guest").length("subscription")
}

// reachesRemoteQueue reports whether x-local-random chooses a queue that was declared at another node.
func reachesRemoteQueue(t *testing.T, near, far site) bool {
	c := near.open(t, "guest")
	must(t, c.ExchangeDeclare("random", "x-local-random", true, false, false, false, nil))
	c.declare("near", nil, "random", "")
	far.open(t, "guest").declare("far", nil, "random", "")
	for range 50 {
		c.send("random", "", amqp.Publishing{})
	}
	return c.length("far") > 0
}
