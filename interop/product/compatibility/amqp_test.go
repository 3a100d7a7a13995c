//go:build interop

package compatibility

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func runScenarios(r *run) {
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		r.inVhost(func(c *client) {
			scenarios[name](c)
			r.see(name, c.result())
		})
	}
	for _, kind := range []string{"classic", "quorum"} {
		for _, name := range slices.Sorted(maps.Keys(queueScenarios)) {
			r.inVhost(func(c *client) {
				s := queueScenarios[name]
				c.queue("dead", nil).queue("q", with(s.arguments, "x-queue-type", kind))
				s.run(c, kind+" "+name)
				r.see(kind+" "+name, c.result())
			})
		}
	}
	r.inVhost(func(c *client) {
		for _, name := range []string{"a b", "é", "a\tb", "a\nb", "\xff", "amq.x", "amq.rabbitmq.reply-to.x", strings.Repeat("x", 255)} {
			r.see(fmt.Sprintf("queue named %+.30q", name), c.queue(name, nil).result())
			r.see(fmt.Sprintf("exchange named %+.30q", name), c.exchange(name, "direct", nil).result())
		}
		c.queue("q", nil).exchange("hash", "x-consistent-hash", nil).result()
		for _, weight := range []string{"", "0", "-1", "+1", " 1", "1.5", "a", "100", "1001", "10001", "1000001", "99999999999"} {
			r.see(fmt.Sprintf("weight %q", weight), c.bind("q", weight, "hash", nil).result())
		}
	})
}

// scenarios are programs of AMQP 0-9-1. Each has a vhost of its own.
var scenarios = map[string]func(c *client){
	"topics": func(c *client) {
		patterns := []string{"#", "*", "a.*", "a.#", "#.b", "*.*", "a.#.b", "a/b", ""}
		for i, pattern := range patterns {
			c.queue(fmt.Sprint(i), nil).bind(fmt.Sprint(i), pattern, "amq.topic", nil)
		}
		for _, key := range []string{"", "a", "a.b", "a..b", "a.c.b", "a/b", "."} {
			c.publish("amq.topic", key, "'"+key+"'")
		}
		for i := range patterns {
			c.drain(fmt.Sprint(i))
		}
	},
	"headers": func(c *client) {
		matches := []string{"all", "any", "all-with-x", "any-with-x"}
		for _, match := range matches {
			c.queue(match, nil).bind(match, "", "amq.headers", amqp.Table{"x-match": match, "a": "1", "x-b": int32(2)})
		}
		for i, headers := range []amqp.Table{nil, {"a": "1"}, {"x-b": int64(2)}, {"a": "1", "x-b": int32(2)}} {
			c.send("amq.headers", "", amqp.Publishing{Headers: headers, Body: fmt.Append(nil, i)})
		}
		c.drain(matches...)
	},
	"selector": func(c *client) {
		c.queue("q", nil).bind("q", "#", "amq.topic", amqp.Table{"x-selector": "n > 1"})
		c.send("amq.topic", "k", amqp.Publishing{Headers: amqp.Table{"n": 1}, Body: []byte("1")}).drain("q")
	},
	"alternate exchange, CC and BCC": func(c *client) {
		c.exchange("x", "direct", amqp.Table{"alternate-exchange": "amq.fanout"}).queue("rest", nil).bind("rest", "", "amq.fanout", nil)
		c.queue("a", nil).bind("a", "a", "x", nil).queue("b", nil).bind("b", "b", "x", nil).publish("x", "none", "lost")
		c.send("x", "none", amqp.Publishing{Headers: amqp.Table{"CC": []any{"a"}, "BCC": []any{"b"}}, Body: []byte("copy")})
		c.take("b", func(m amqp.Delivery) error { return c.say(m.Headers).err }).drain("a", "rest")
	},
	"consistent hash": func(c *client) { c.hash("x-consistent-hash") },
	"modulus hash":    func(c *client) { c.hash("x-modulus-hash") },
	"delay": func(c *client) {
		c.exchange("x", "x-delayed-message", amqp.Table{"x-delayed-type": "fanout"}).queue("q", nil).bind("q", "", "x", nil)
		c.send("x", "", amqp.Publishing{Headers: amqp.Table{"x-delay": 1}}).show("q", "delay")
	},
	"properties": func(c *client) {
		headers := amqp.Table{"b": true, "i": int16(1), "f": 1.5, "t": time.Unix(1, 0), "l": []any{"a"}, "n": nil, "x": []byte("x")}
		c.queue("q", nil).send("", "q", amqp.Publishing{
			Headers: headers, ContentType: "a", ContentEncoding: "b", DeliveryMode: 2, Priority: 3, CorrelationId: "c", ReplyTo: "d",
			Expiration: "3600000", MessageId: "e", Timestamp: time.Unix(2, 0), Type: "f", UserId: "guest", AppId: "g",
		}).show("q", "properties")
	},
	"another user's id":  func(c *client) { c.send("", "q", amqp.Publishing{UserId: "app"}) },
	"invalid expiration": func(c *client) { c.send("", "q", amqp.Publishing{Expiration: "soon"}) },
	"missing exchange":   func(c *client) { c.publish("x", "", "a") },
	"large message":      func(c *client) { c.queue("q", nil).send("", "q", amqp.Publishing{Body: make([]byte, 1<<20)}) },
	"mandatory": func(c *client) {
		c.do(func(ch *amqp.Channel) error {
			returns := ch.NotifyReturn(make(chan amqp.Return, 1))
			err := ch.Publish("amq.direct", "none", true, false, amqp.Publishing{})
			returned := <-returns
			c.say(returned.ReplyCode, returned.ReplyText)
			return err
		})
	},
	"transaction": func(c *client) {
		c.queue("q", nil).do((*amqp.Channel).Tx)
		ends := map[string]func(*amqp.Channel) error{"kept": (*amqp.Channel).TxCommit, "undone": (*amqp.Channel).TxRollback}
		for body, end := range ends {
			c.do(func(ch *amqp.Channel) error {
				return ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte(body)})
			}).do(end)
		}
		c.drain("q")
	},
	"exclusive queue": func(c *client) {
		c.do(func(ch *amqp.Channel) error { return errorOf(ch.QueueDeclare("q", false, false, true, false, nil)) })
		other := c.client("guest", c.vhost)
		defer other.close()
		c.say(other.drain("q").result())
	},
	"direct reply-to": func(c *client) {
		const replyTo = "amq.rabbitmq.reply-to"
		var replies <-chan amqp.Delivery
		c.queue("q", nil).do(func(ch *amqp.Channel) (err error) {
			replies, err = ch.Consume(replyTo, "", true, false, false, false, nil)
			return err
		})
		c.send("", "q", amqp.Publishing{ReplyTo: replyTo})
		c.take("q", func(m amqp.Delivery) error { return c.publish("", m.ReplyTo, "reply").err })
		c.do(func(*amqp.Channel) error { return c.say(string((<-replies).Body)).err })
	},
	"session of a user who is created again": func(c *client) {
		for _, passive := range []bool{false, true} {
			c.addUser("passing", "", ".*", c.vhost)
			named := c.client("passing", c.vhost)
			named.properties = amqp.Table{"x-session-id": "s", "x-session-expiry": int32(3600), "x-session-on-close": "keep"}
			named.do(func(ch *amqp.Channel) error {
				if passive {
					return errorOf(ch.QueueDeclarePassive("q", false, false, true, false, nil))
				}
				return errorOf(ch.QueueDeclare("q", false, false, true, false, nil))
			})
			c.say(named.result())
			named.close()
			c.call("DELETE", "users/passing", "")
		}
	},
	"fragmented vhost": func(c *client) {
		c.call("PUT", "vhosts/split", `{"fragments":2}`)
		c.call("PUT", "permissions/split/guest", allPermissions)
		split := c.client("guest", "split")
		for name, arguments := range map[string]amqp.Table{
			"deduplication": {"x-message-deduplication": true}, "expiry": {"x-expires": 60000}, "TTL 0": {"x-message-ttl": 0},
		} {
			c.see("fragmented queue with "+name, split.queue(name, arguments).result())
		}
		split.close()
		c.call("DELETE", "vhosts/split", "")
	},
}

// hash publishes twelve keys to a new hashing exchange with three queues.
func (c *client) hash(kind string) {
	queues := []string{"a", "b", "c"}
	c.exchange("x", kind, nil)
	for _, queue := range queues {
		c.queue(queue, nil).bind(queue, "1", "x", nil)
	}
	for key := range 12 {
		c.publish("x", fmt.Sprint(key), fmt.Sprint(key))
	}
	c.drain(queues...)
}

// show records each property and header of a queue's next message as an observation.
func (c *client) show(queue, name string) {
	c.take(queue, func(m amqp.Delivery) error {
		c.see(name+" message", []any{m.Exchange, m.RoutingKey, m.Redelivered, m.ContentType, m.ContentEncoding, m.DeliveryMode,
			m.Priority, m.CorrelationId, m.ReplyTo, m.Expiration, m.MessageId, m.Timestamp.Unix(), m.Type, m.UserId, m.AppId})
		c.showHeaders(name+" header ", m.Headers)
		return m.Ack(false)
	})
}

func (c *client) showHeaders(prefix string, value any) {
	switch x := value.(type) {
	case amqp.Table:
		for key, field := range x {
			c.showHeaders(prefix+"."+key, field)
		}
	case []any:
		for i, element := range x {
			c.showHeaders(fmt.Sprintf("%s[%d]", prefix, i), element)
		}
	case time.Time:
		c.see(prefix, "a time")
	default:
		c.see(prefix, fmt.Sprintf("%T %[1]v", x))
	}
}

func deadLettering(key string, value any) amqp.Table {
	return amqp.Table{key: value, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
}

// requeue returns a scenario that gives a message back until it is gone, at most 25 times.
func requeue(giveBack func(*client, amqp.Delivery) error) func(*client, string) {
	return func(c *client, _ string) {
		deliveries := 0
		c.publish("", "q", "a")
		for found := true; found && deliveries < 25 && c.err == nil; {
			c.do(func(ch *amqp.Channel) error {
				m, there, err := ch.Get("q", false)
				if found = there; !found {
					return err
				}
				deliveries++
				return giveBack(c, m)
			})
		}
		c.say(deliveries, "deliveries")
	}
}

func reject(_ *client, m amqp.Delivery) error { return m.Reject(true) }

func publishThree(c *client, _ string) { c.publish("", "q", "a", "b", "c").drain("q") }

func prioritize(c *client, _ string) {
	for _, priority := range []uint8{1, 9, 5} {
		c.send("", "q", amqp.Publishing{Priority: priority, Body: fmt.Append(nil, priority)})
	}
	c.drain("q")
}

func publishTwins(c *client, _ string) {
	twin := amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": "k"}, Body: []byte("a")}
	c.send("", "q", twin).send("", "q", twin).drain("q")
}

// queueScenarios run with a classic and a quorum queue "q", beside a queue "dead".
var queueScenarios = map[string]struct {
	arguments amqp.Table
	run       func(c *client, name string)
}{
	"rejection": {deadLettering("x-unknown", 1), func(c *client, name string) {
		c.publish("", "q", "a").take("q", func(m amqp.Delivery) error { return m.Reject(false) }).show("dead", name)
	}},
	"expiry":   {deadLettering("x-message-ttl", 1), func(c *client, name string) { c.publish("", "q", "a").show("dead", name) }},
	"overflow": {deadLettering("x-max-length", 1), func(c *client, name string) { c.publish("", "q", "a", "b").show("dead", name) }},
	"redelivery": {nil, func(c *client, name string) {
		c.publish("", "q", "a", "b").take("q", func(m amqp.Delivery) error { return m.Reject(true) }).show("q", name)
		c.drain("q")
	}},
	"rejects":            {nil, requeue(reject)},
	"nacks":              {nil, requeue(func(_ *client, m amqp.Delivery) error { return m.Nack(false, true) })},
	"closed channels":    {nil, requeue(func(c *client, _ amqp.Delivery) error { return c.ch.Close() })},
	"delivery limit":     {amqp.Table{"x-delivery-limit": 2}, requeue(reject)},
	"reject-publish":     {amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"}, publishThree},
	"length in bytes":    {amqp.Table{"x-max-length-bytes": 2}, publishThree},
	"priorities":         {nil, prioritize},
	"maximum priority":   {amqp.Table{"x-max-priority": 5}, prioritize},
	"deduplication":      {amqp.Table{"x-message-deduplication": true}, publishTwins},
	"odd deduplication":  {amqp.Table{"x-message-deduplication": "yes"}, publishTwins},
	"unknown tag":        {nil, func(c *client, _ string) { c.do(acknowledgeUnknown) }},
	"exclusive consumer": {nil, func(c *client, _ string) { c.do(consumeExclusively).do(consumeExclusively) }},
}

func acknowledgeUnknown(ch *amqp.Channel) error {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.Ack(99, false); err != nil {
		return err
	}
	return <-closed
}

func consumeExclusively(ch *amqp.Channel) error {
	return errorOf(ch.Consume("q", "", false, true, false, false, nil))
}
