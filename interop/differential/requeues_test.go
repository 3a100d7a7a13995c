package differential

import (
	"errors"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// startNodeLikeRabbitMQ42 starts a node with the rules of RabbitMQ 4.2, and waits until a nack counts.
func startNodeLikeRabbitMQ42(t *testing.T, args ...string) target {
	node := startNode(t, append(args, "--quorum-nack-counts", "--quorum-requeue-to-back")...)
	probe := surface{play: func(d *dialogue) {
		c := d.client("guest")
		queue := c.queue("q", amqp.Table{"x-queue-type": "quorum"})
		_, err := c.publish("", queue, amqp.Publishing{})
		d.must(err)
		for ; ; time.Sleep(10 * time.Millisecond) {
			m, _, err := c.ch.Get(queue, false)
			d.must(errors.Join(err, d.ctx.Err(), m.Nack(false, true)))
			if m.Headers["x-delivery-count"] != nil {
				return
			}
		}
	}}
	if failure := probe.dialogue(t.Context(), node, 1); failure != nil {
		t.Fatalf("a nack does not count: %v", failure)
	}
	return node
}

// playRequeues requeues the messages of a queue in several ways, and records the order and the counts of
// the deliveries.
func playRequeues(d *dialogue) {
	arguments := oneOf(d, amqp.Table{"x-queue-type": "classic"}, amqp.Table{"x-queue-type": "quorum"},
		amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 2}, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1},
		amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1})
	c := d.client("guest")
	queue := c.filledQueue("q", arguments, 4)
	for range 25 {
		m, ok, err := c.ch.Get(queue, false)
		d.must(err)
		d.note("basic.get", fmt.Sprint(arguments), fmt.Sprint(ok, " ", string(m.Body), " ", typed(m.Headers["x-delivery-count"])))
		if !ok {
			return
		}
		if d.chance(70) {
			c.did("basic.nack", "", m.Nack(false, true))
		} else {
			c.did("basic.reject", "", m.Reject(true))
		}
		time.Sleep(d.requeueTime)
	}
}
