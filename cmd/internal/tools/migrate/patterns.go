package migrate

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// usage is a way of using a broker that a migration cannot carry in full. docs/migration.md lists them.
type usage struct {
	// affected describes the objects that are used in this way, or returns "" if there are none.
	affected func(*broker) string
	effect   string
}

const (
	typeDelayed      = "x-delayed-message"
	keyDeduplication = "x-message-deduplication" // also the name of an exchange type

	consumersTogether  = ": stop these consumers at one broker before you start them at the other"
	publishersTogether = ": move their publishers together"
)

// splitUsages need a single broker, whatever the direction of the migration.
var splitUsages = []usage{
	{
		listed("stream", (*queue).isStream),
		"neither messages nor offsets are forwarded: move the publishers first, and the readers once they have read everything",
	},
	{
		listed("queue with a single active consumer", func(q *queue) bool {
			return string(q.Arguments["x-single-active-consumer"]) == "true"
		}),
		"each broker activates one" + consumersTogether,
	},
	{
		consumed("consumer that is exclusive", func(c *consumer) bool { return c.Exclusive }),
		"it excludes nobody at the other broker, and is refused while messages are forwarded from its own" + consumersTogether,
	},
	{
		consumed("consumer with a priority", func(c *consumer) bool { return c.Arguments.nonzero("x-priority") }),
		"the priority counts only at its own broker" + consumersTogether,
	},
	{
		listed("queue that is exclusive and named by its client", func(q *queue) bool {
			return q.Exclusive && !strings.HasPrefix(q.Name, "amq.")
		}),
		"another client can declare the name at the other broker: if the queue serves as a lock, move its clients together",
	},
	{
		listed("queue that is auto-delete and has several consumers", func(q *queue) bool {
			return q.AutoDelete && !q.Exclusive && q.Consumers > 1
		}),
		"a broker deletes its part, with the messages, when its last consumer leaves: move the consumers together",
	},
	{
		listed("queue that is auto-delete and keeps durable messages", func(q *queue) bool {
			return q.AutoDelete && q.Durable && !q.Exclusive
		}),
		"a broker deletes its part when its last consumer leaves: stop the consumers at one broker before you start them at the other",
	},
	{
		listed("queue that is read with basic.get", func(q *queue) bool {
			return q.Counters.nonzero("get") || q.Counters.nonzero("get_no_ack")
		}),
		"messages are forwarded only to consumers: move clients that poll together with their publishers",
	},
	{allQueues, "publishes at different brokers have no order: where it matters, let the queue run empty before its publisher moves"},
	{
		listed("queue with a length limit", having("max-length", "max-length-bytes")),
		"each broker applies the limit to its own part, and forwarded messages count toward it",
	},
	{
		listed("queue with priorities", having("max-priority")),
		"a message does not overtake those that have reached the consumer's broker before it is forwarded",
	},
	{quorumQueues, "a forwarded message's count of failed deliveries starts again"},
	{
		listed("queue that deduplicates", (*queue).deduplicates),
		"each broker knows only the keys that it has seen" + publishersTogether,
	},
	{exchangesOfType(keyDeduplication), "each broker knows only the keys that it has seen" + publishersTogether},
	{
		defined("exchange of a hashing type", exchanges(func(x *api.DefinedExchange) bool { return definitions.HashingType(x) != "" })),
		"each broker hashes by the order of its own bindings, so one key may reach two queues" + publishersTogether,
	},
	{
		listed("queue of another broker's federation link", func(q *queue) bool { return strings.HasPrefix(q.Name, "federation: ") }),
		"the link gets only the publishes at its upstream: give that broker a second upstream for the new address",
	},
	{reportBindings, "events, log lines and the firehose cover only their own broker: read them at both"},
	{connected("AMQP 1"), "forwarded messages are converted to AMQP 0-9-1, which loses some types and annotations"},
	{connected("MQTT"), "sessions, wills and retained messages stay at their broker"},
}

// arrivalUsages need what RabbitMQ does not reveal about its messages.
var arrivalUsages = []usage{
	{
		listed("queue with a message TTL", having("message-ttl")),
		"RabbitMQ does not reveal a message's age, so a forwarded message's TTL starts again: let retry queues run empty before you finish",
	},
	{allQueues, "if a forwarded message has the property expiration, that time starts again"},
	{
		listed("queue that dead-letters with the original keys", func(q *queue) bool {
			return q.has("dead-letter-exchange") && !q.has("dead-letter-routing-key")
		}),
		"RabbitMQ does not reveal BCC keys, so a forwarded message is dead-lettered without them",
	},
	{exchangesOfType(typeDelayed), "its messages cannot be read before they are due: keep RabbitMQ and the migration running until then"},
}

// notCarried returns a finding for each of splitUsages and further that a broker shows.
func (b *broker) notCarried(further []usage) []Finding {
	list := b.findUsages(slices.Concat(splitUsages, further))
	if b.unlisted != nil {
		list = append(list, Finding{
			"the consumers are unknown: " + b.unlisted.Error(),
			"if some are exclusive or have priorities" + consumersTogether,
		})
	}
	return list
}

func (b *broker) findUsages(usages []usage) []Finding {
	list := []Finding{}
	for _, u := range usages {
		if objects := u.affected(b); objects != "" {
			list = append(list, Finding{objects, u.effect})
		}
	}
	return list
}

func (o object) nonzero(key string) bool { return o[key] != nil && string(o[key]) != "0" }

func (q *queue) isStream() bool { return q.Type == "stream" }

func (q *queue) deduplicates() bool {
	return string(q.Arguments[keyDeduplication]) == "true" || string(q.Policy[keyDeduplication]) == "true"
}

func reportBindings(b *broker) string {
	return describe("binding to the broker's reports", b.definitions.Bindings,
		func(x *api.DefinedBinding) bool { return strings.HasPrefix(x.Source, "amq.rabbitmq.") },
		func(x *api.DefinedBinding) string { return bindingName(x).String() })
}

func exchangesOfType(kind string) func(*broker) string {
	return defined("exchange of the type "+kind, exchanges(func(x *api.DefinedExchange) bool { return x.Type == kind }))
}

func consumed(what string, is func(*consumer) bool) func(*broker) string {
	return func(b *broker) string {
		return describe(what, b.consumers, is, func(c *consumer) string { return "at queue " + c.Queue.String() })
	}
}

func connected(protocol string) func(*broker) string {
	uses := func(c *connection) bool { return strings.Contains(c.Protocol, protocol) }
	return func(b *broker) string {
		return describe("client of "+protocol, b.connections, uses, func(c *connection) string { return c.Name })
	}
}

// describe returns the number of matching items with an example, or "" if there are none.
func describe[T any](what string, list []T, is func(*T) bool, name func(*T) string) string {
	if n, such := count(list, is, name); n > 0 {
		return some(n, what, such)
	}
	return ""
}
