package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
)

// split is a way of using a broker that changes while two brokers share it. docs/migration.md lists them.
type split struct {
	what   string
	find   func(*broker) (objects []string)
	effect string
}

const (
	typeDelayed      = "x-delayed-message"
	keyDeduplication = "x-message-deduplication" // also the name of an exchange type

	consumersTogether  = ": stop these consumers at one broker before you start them at the other"
	publishersTogether = ": move their publishers together"
	allTogether        = ": pause its publishers, let it empty, and move its clients together"

	// deliveryLimitLow is the highest limit that the interruptions of a migration are likely to reach.
	deliveryLimitLow = 3
	// expiryShort is the x-expires below which an interruption of a migration may outlast a queue.
	expiryShort = 24 * time.Hour
	// namesShown is the number of objects that a finding's text names.
	namesShown = 10
)

// notCarried are the usages in which an application may miss messages, or get others. Every migration forwards in both
// directions, so they do not depend on which broker is being left.
var notCarried = []split{
	{
		"stream", queuesWith((*queue).isStream),
		"neither messages nor offsets are forwarded: move the publishers first, and the readers once they have read everything",
	},
	{
		"queue with a single active consumer",
		queuesWith(func(q *queue) bool { return string(q.Arguments["x-single-active-consumer"]) == "true" }),
		"each broker activates one, and a backlog that moves loses its order" + allTogether,
	},
	{
		"consumer that is exclusive", consumersWith(func(c *consumer) bool { return c.Exclusive }),
		"it excludes nobody at the other broker, and is refused while messages are forwarded from its own" + consumersTogether +
			", and let them retry",
	},
	{
		"consumer with a priority", consumersWith(func(c *consumer) bool { return c.Arguments.nonzero("x-priority") }),
		"the priority counts only at its own broker" + consumersTogether,
	},
	{
		"queue that is auto-delete and has several consumers",
		queuesWith(func(q *queue) bool { return q.AutoDelete && !q.Exclusive && !q.Durable && q.applications > 1 }),
		"a broker deletes its part, with the messages, when its last consumer leaves: move the consumers together",
	},
	{
		"queue that is auto-delete and keeps durable messages",
		queuesWith(func(q *queue) bool {
			return q.AutoDelete && q.Durable && !q.Exclusive && (q.applications > 1 || !migration.IsGenerated(q.Name))
		}),
		"a broker deletes its part when its last consumer leaves, as with Dapr's deletedWhenUnused: " + migration.AutoDeleteAdvice,
	},
	{
		"exchange that is auto-delete",
		exchangesWith(func(x *api.DefinedExchange) bool {
			return bool(x.AutoDelete) && !migration.IsGenerated(x.Name) && !migration.IsScaffolding(x.Name)
		}),
		"it ends at a broker without subscribers if the migration is interrupted, or seconds after the last subscriber, and its " +
			"publishers there get an error: move them together with the subscribers",
	},
	{
		"queue that is durable and may soon expire",
		queuesWith(func(q *queue) bool {
			retries := q.Consumers == 0 && q.has("message-ttl") && q.has("dead-letter-exchange")
			soon := q.below("expires", expiryShort.Milliseconds()) || (q.has("expires") && q.Consumers == 0 && q.Messages > 0)
			return q.Durable && !q.AutoDelete && !q.Exclusive && soon && !retries
		}),
		"each broker's part expires by itself, with its messages, unless a running migration serves a consumer from it" + allTogether,
	},
	{
		"binding with a fractional argument", fractionalBindings,
		"RabbitMQ's API does not show a decimal's value, so the copy may not match: move its publishers and consumers together",
	},
	{
		"queue that is read with basic.get",
		queuesWith(func(q *queue) bool {
			polledByMigration := q.migrating && q.Durable && q.AutoDelete // a consumer's end would delete the queue
			return !polledByMigration && slices.ContainsFunc([]string{"get", "get_no_ack", "get_empty"}, q.Counters.nonzero)
		}),
		"messages are forwarded only to consumers: move clients that poll, such as Symfony Messenger, together with their publishers",
	},
	{
		"queue with a low length limit",
		queuesWith(func(q *queue) bool {
			return q.below("max-length", migration.PrefetchDefault) || q.below("max-length-bytes", 1<<20)
		}),
		"a burst can overflow it at its publisher's broker, and a request can overtake its reply's binding" + allTogether,
	},
	{
		"queue with a short message TTL",
		queuesWith(func(q *queue) bool { // a retry queue has no consumers
			short := migration.ShortTTL
			if q.AutoDelete && migration.IsGenerated(q.Name) { // as for Celery's heartbeats: only an interruption delays these
				short = time.Second
			}
			return q.below("message-ttl", short.Milliseconds()) && (q.Consumers > 0 || !q.has("dead-letter-exchange"))
		}),
		"a message can expire at its publisher's broker, and a request can overtake its reply's binding" + allTogether,
	},
	{
		"queue with a low delivery limit", queuesWith(func(q *queue) bool { return q.below("delivery-limit", deliveryLimitLow+1) }),
		"each interruption of the migration counts as a failed delivery of the messages in flight" + allTogether,
	},
	{"queue that deduplicates", queuesWith((*queue).deduplicates), "each broker knows only the keys that it has seen" + publishersTogether},
	{
		"exchange of the type " + keyDeduplication, exchangesOfType(keyDeduplication),
		"each broker knows only the keys that it has seen" + publishersTogether,
	},
	{
		"exchange of a hashing type", exchangesWith(func(x *api.DefinedExchange) bool { return definitions.HashingType(x) != "" }),
		"each broker hashes by the order of its own bindings, so one key may reach two queues" + publishersTogether,
	},
	{
		"exchange of the type " + typeDelayed, exchangesOfType(typeDelayed),
		"its messages are forwarded only when they are due: keep both brokers and the migration running until then, " +
			"or, on the way back, run understudy migrate return delayed",
	},
	{
		"queue of another broker's federation link", queuesWith(func(q *queue) bool { return strings.HasPrefix(q.Name, "federation: ") }),
		"the link gets only the publishes at its upstream: give that broker a second upstream for the new address",
	},
	{"binding to the broker's reports", reportBindings, "events, log lines and the firehose cover only their own broker: read them at both"},
	{"client of AMQP 1", clientsOfProtocol("AMQP 1"), "forwarded messages are converted to AMQP 0-9-1, which loses some types and annotations"},
	{"client of MQTT", clientsOfProtocol("MQTT"), "sessions, wills and retained messages stay at their broker"},
}

// caveats are the usages whose messages all arrive, but with a difference that few applications notice.
var caveats = []split{
	{"queue", anyQueue, "publishes at different brokers have no order: where it matters, let the queue run empty before its publisher moves"},
	{
		"queue", anyQueue,
		"a new binding, or an unbind, takes up to 5 seconds to apply to the other broker's publishes",
	},
	{
		"queue", anyQueue,
		"at RabbitMQ, a forwarded message's exchange gets the prefix understudy.moved and leads only to its queue, " +
			"or is empty for an exclusive queue: delete these exchanges after the migration",
	},
	{"queue", anyQueue, "at RabbitMQ, user_id becomes the header x-original-user-id, unless the user of --from has the tag impersonator"},
	{"queue", anyQueue, "the property expiration starts again for a message from RabbitMQ, and has the remaining lifetime for one to RabbitMQ"},
	{"queue", anyQueue, "each broker reports only its own part, so an autoscaler must read both"},
	{
		"queue that is exclusive and named by its client",
		queuesWith(func(q *queue) bool { return q.Exclusive && !strings.HasPrefix(q.Name, "amq.") }),
		"it exists at only one broker: if it serves as a lock, or gets messages by its name without reply_to, move its clients together",
	},
	{
		"queue with a length limit", queuesWith(having("max-length", "max-length-bytes")),
		"each broker applies the limit to its own part, and messages wait at one while the other's is full",
	},
	{
		"queue that rejects publishes when full",
		queuesWith(func(q *queue) bool {
			return strings.Contains(string(q.Arguments["x-overflow"])+string(q.Policy["overflow"]), "reject-publish")
		}),
		"in a trial, it stops all copies of its vhost once it is full: give it a test consumer",
	},
	{
		"queue with a message TTL", queuesWith(having("message-ttl")),
		"RabbitMQ does not reveal a message's age, so a forwarded message's TTL starts again: let retry queues run empty before you finish. " +
			"If the queue dead-letters, start its consumers before finish --back, or its messages gain the property expiration",
	},
	{
		"queue with priorities", queuesWith(having("max-priority")),
		"a message does not overtake those that have reached the consumer's broker before it is forwarded",
	},
	{"queue of the type quorum", queuesWith((*queue).isQuorum), "a forwarded message's count of failed deliveries starts again"},
	{
		"queue that dead-letters", queuesWith(having("dead-letter-exchange")),
		"RabbitMQ 4 starts the counts in x-death again for a forwarded message, so a consumer that limits its retries by them makes more",
	},
	{
		"queue that dead-letters with the original keys",
		queuesWith(func(q *queue) bool { return q.has("dead-letter-exchange") && !q.has("dead-letter-routing-key") }),
		"RabbitMQ does not reveal BCC keys, so a forwarded message is dead-lettered without them",
	},
}

// unseen are the usages in which an application may miss messages, or get others, and that no listing shows.
var unseen = []Finding{
	finding("a queue whose consumers stay for only a moment", "messages are forwarded only to lasting consumers"+allTogether),
	finding("a queue that an application purges", "a purge empties only one broker's part"+allTogether),
	finding("a subscriber that unbinds when it stops", "the publishes at its former broker miss it afterwards: move its publishers first"),
}

var anyQueue = queuesWith(func(*queue) bool { return true })

// notCarried returns a finding for each such usage that a broker shows.
func (b *broker) notCarried() []Finding {
	list := append(b.findSplits(notCarried), b.fullVhosts()...)
	if b.unlisted != nil {
		list = append(list, finding(
			"the consumers are unknown: "+b.unlisted.Error(),
			"if some are exclusive, have priorities, poll with basic.get or use another protocol than AMQP 0-9-1, pause their publishers, and move them together",
		))
	}
	return list
}

func (b *broker) findSplits(splits []split) []Finding {
	list := []Finding{}
	for _, x := range splits {
		objects := x.find(b)
		if len(objects) == 0 {
			continue
		}
		names := strings.Join(objects[:min(len(objects), namesShown)], ", ")
		if x.what == "queue" {
			names = "all"
		} else if len(objects) > namesShown {
			names += ", and others that --json lists"
		}
		list = append(list, Finding{fmt.Sprintf("%s (%s)", plural(uint64(len(objects)), x.what), names), x.effect, objects})
	}
	return list
}

func (o object) nonzero(key string) bool { return o[key] != nil && string(o[key]) != "0" }

func (q *queue) isStream() bool { return q.Type == "stream" }

func (q *queue) deduplicates() bool {
	return string(q.Arguments[keyDeduplication]) == "true" || string(q.Policy[keyDeduplication]) == "true"
}

// below reports whether a policy's key, or its argument, gives the queue a limit that is lower than a bound.
func (q *queue) below(key string, bound int64) bool {
	return slices.ContainsFunc([][]byte{q.Arguments["x-"+key], q.Policy[key]}, func(value []byte) bool {
		n, err := strconv.ParseInt(string(value), 10, 64)
		return err == nil && n >= 0 && n < bound
	})
}

// namesOf returns the names of the matching items.
func namesOf[T any](list []T, is func(*T) bool, name func(*T) string) (names []string) {
	for i := range list {
		if is(&list[i]) {
			names = append(names, name(&list[i]))
		}
	}
	return names
}

func queuesWith(is func(*queue) bool) func(*broker) []string {
	return func(b *broker) []string {
		return namesOf(b.queues, is, func(q *queue) string { return called(q.Name, q.Vhost) })
	}
}

func exchangesWith(is func(*api.DefinedExchange) bool) func(*broker) []string {
	return func(b *broker) []string {
		return namesOf(b.definitions.Exchanges, is, func(x *api.DefinedExchange) string { return called(x.Name, x.Vhost) })
	}
}

func exchangesOfType(kind string) func(*broker) []string {
	return exchangesWith(func(x *api.DefinedExchange) bool { return x.Type == kind })
}

func consumersWith(is func(*consumer) bool) func(*broker) []string {
	return func(b *broker) []string {
		return namesOf(b.consumers, is, func(c *consumer) string { return "at queue " + c.Queue.String() })
	}
}

func reportBindings(b *broker) []string {
	return namesOf(b.definitions.Bindings,
		func(x *api.DefinedBinding) bool { return strings.HasPrefix(x.Source, "amq.rabbitmq.") },
		func(x *api.DefinedBinding) string { return bindingName(x).String() })
}

func fractionalBindings(b *broker) []string {
	hasFraction := func(x *api.DefinedBinding) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(x.Arguments)), func(value json.RawMessage) bool {
			_, err := strconv.ParseFloat(string(value), 64)
			return err == nil && bytes.Contains(value, []byte("."))
		})
	}
	return namesOf(b.definitions.Bindings, hasFraction, func(x *api.DefinedBinding) string { return bindingName(x).String() })
}

func clientsOfProtocol(protocol string) func(*broker) []string {
	uses := func(c *connection) bool { return strings.Contains(c.Protocol, protocol) }
	return func(b *broker) []string { return namesOf(b.connections, uses, (*connection).name) }
}
