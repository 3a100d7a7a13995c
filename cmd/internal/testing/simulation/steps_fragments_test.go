package simulation

import (
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	amqp "github.com/rabbitmq/amqp091-go"
)

// startFragments starts a site with the fragmented vhost jobsName.
func startFragments(w *World, nodes int) *Site {
	s := startSiteOfGroups(w, nodes, jobFragments)
	s.createVhost(jobsName, fmt.Sprintf(`{"fragments":%d}`, jobFragments))
	return s
}

// openInFragment connects a new session, whose name's hash selects one of jobFragments fragments.
func (n *Node) openInFragment(vhost string, fragment int) scriptedClient {
	session := fmt.Sprint("client ", time.Now().UnixNano())
	for xxhash.Sum64String(session)%jobFragments != uint64(fragment) {
		session += "+"
	}
	return n.openClientWith(vhost, amqp.Table{"x-session-id": session})
}

func (c scriptedClient) declareWith(queue string, arguments amqp.Table) {
	_, err := c.QueueDeclare(queue, true, false, false, false, arguments)
	c.world.Must("declare "+queue, err)
}

// confirms publishes a message, and reports whether the broker has accepted it.
func (c scriptedClient) confirms(exchange, key string, m amqp.Publishing) bool {
	pending, err := c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	c.world.Must("publish", err)
	nextFrom(c.world, "a confirm", pending.Done())
	return pending.Acked()
}

// take consumes and acknowledges messages, and returns their bodies.
func (c scriptedClient) take(queue string, prefetch, messages int) (bodies []string) {
	c.world.Must("set the prefetch", c.Qos(prefetch, 0, false))
	deliveries := c.subscribe(queue, false)
	for range messages {
		d := nextFrom(c.world, "a delivery", deliveries)
		bodies = append(bodies, string(d.Body))
		c.world.Must("acknowledge", d.Ack(false))
	}
	return bodies
}
