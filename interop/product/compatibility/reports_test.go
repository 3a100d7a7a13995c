//go:build interop

package compatibility

import (
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// readReports has each user read the broker's exchanges, and route messages into them.
func readReports(r *run) {
	exchanges := []string{"amq.rabbitmq.trace", "amq.session", "amq.rabbitmq.log", "amq.rabbitmq.event"}
	for _, exchange := range exchanges {
		for _, user := range []string{"app", "narrow", "monitor"} {
			r.tryReader(user, exchange)
		}
		r.tryRoutesInto(exchange)
	}
}

func (r *run) tryReader(user, exchange string) {
	admin, c := r.client("guest", "/"), r.client(user, "/")
	defer admin.close()
	defer c.close()
	name := user + " and " + exchange
	own, shared, relay := "own "+name, "shared "+name, "relay "+name
	r.see(name+" binds", c.queue(own, nil).bind(own, "none", exchange, nil).consume(own, nil).result())
	c.exchange(relay, "topic", nil).do(func(ch *amqp.Channel) error { return ch.ExchangeBind(relay, "none", exchange, false, nil) })
	r.see(name+" binds an exchange", c.result())
	r.see(name+" are set up", admin.queue(shared, nil).bind(shared, "none", exchange, nil).bind(shared, "k", relay, nil).result())
	r.see(name+" reads a bound queue", c.consume(shared, nil).result())
	r.see(name+" publishes to a bound queue", c.publish("", shared, "a").result())
	r.see(name+" publishes through a binding", c.publish(relay, "k", "a").result())
}

func (r *run) tryRoutesInto(exchange string) {
	c := r.client("guest", "/")
	defer c.close()
	name := "into " + exchange
	r.see(name+" a publish", c.publish(exchange, "k", "a").result())
	r.see(name+" dead letters", c.queue("dead "+name, amqp.Table{"x-dead-letter-exchange": exchange}).result())
	policy := `{"pattern":"^none$","definition":{"dead-letter-exchange":"` + exchange + `"}}`
	status, _ := r.request("guest", "PUT", "/api/policies/%2F/into", policy)
	r.see(name+" a policy", status/100)
	c.queue(name, nil).bind(name, "forged", exchange, nil).exchange("source "+name, "fanout", nil)
	c.do(func(ch *amqp.Channel) error { return ch.ExchangeBind(exchange, "", "source "+name, false, nil) })
	r.see(name+" a binding", c.result())
	r.see(name+" an alternate exchange", c.exchange("alternate "+name, "fanout", amqp.Table{"alternate-exchange": exchange}).result())
	c.publish("source "+name, "forged", "forged").result()
	c.publish("alternate "+name, "forged", "forged").result()
	r.see(name+" forged messages", strings.Count(c.drain(name).result(), " forged"))
}
