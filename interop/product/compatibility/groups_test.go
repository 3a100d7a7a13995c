//go:build interop

package compatibility

import (
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// useGroups takes the available messages of two groups, and settles them all in each possible way.
func useGroups(r *run) {
	settlements := map[string]func(*amqp.Channel) error{
		"acknowledged": func(ch *amqp.Channel) error { return ch.Ack(0, true) },
		"requeued":     func(ch *amqp.Channel) error { return ch.Nack(0, true, true) },
		"rejected":     func(ch *amqp.Channel) error { return ch.Nack(0, true, false) },
		"abandoned":    (*amqp.Channel).Close,
	}
	for _, kind := range []string{"classic", "quorum"} {
		for _, inFlight := range []int{1, 2} {
			for name, settle := range settlements {
				r.inVhost(func(c *client) {
					c.fillGroups(kind, inFlight).getAvailable().do(settle).getAvailable()
					r.see(fmt.Sprintf("%s, %d in flight, %s", kind, inFlight, name), c.result())
				})
			}
		}
	}
	r.inVhost(func(c *client) {
		c.fillGroups("classic", 1).getAvailable().result()
		r.get("queues/"+c.vhost+"/q/message-groups", false)
	})
}

func (c *client) fillGroups(kind string, inFlight int) *client {
	c.queue("q", amqp.Table{"x-queue-type": kind, "x-message-group-key": "routing-key", "x-message-group-in-flight": inFlight})
	c.bind("q", "", "amq.fanout", nil)
	return c.publish("amq.fanout", "a", "a1", "a2", "a3").publish("amq.fanout", "b", "b1", "b2", "b3")
}

// getAvailable gets messages without acknowledging them, and adds each group's to the transcript.
func (c *client) getAvailable() *client {
	return c.do(func(ch *amqp.Channel) error {
		bodies := map[string][]string{}
		m, found, err := ch.Get("q", false)
		for ; found; m, found, err = ch.Get("q", false) {
			bodies[m.RoutingKey] = append(bodies[m.RoutingKey], string(m.Body))
		}
		c.say(bodies)
		return err
	})
}
