package migrate

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// difference is a feature that this broker supports with other behaviour than RabbitMQ.
// docs/differences.md lists all differences, with their reasons.
type difference struct {
	what, here string
	find       func(*api.Definitions) (n int, such string)
}

var differences = []difference{
	{"queue that is not durable", "it survives a restart: give it x-expires if nobody deletes it",
		queues(func(q *api.DefinedQueue) bool { return !bool(q.Durable) })},
	{"queue that rejects publishes when full", "if the publisher gets a nack or an error, none of the message's queues receives it",
		queues(func(q *api.DefinedQueue) bool { return strings.HasPrefix(argument(q, "x-overflow"), `"reject-publish`) })},
	{"queue that is durable and auto-delete",
		"it survives the failure of its consumer's node, until another consumer subscribes and cancels",
		queues(func(q *api.DefinedQueue) bool { return bool(q.Durable) && bool(q.AutoDelete) })},
	{"queue of the type quorum with priorities", "it has the number of priorities that it declares",
		queues(func(q *api.DefinedQueue) bool {
			return argument(q, "x-queue-type") == `"quorum"` && argument(q, "x-max-priority") != ""
		})},
	{"queue with priorities and a length limit", "when it is full, the lowest priority is dropped first",
		queues(func(q *api.DefinedQueue) bool {
			return argument(q, "x-max-priority") != "" && argument(q, "x-max-length")+argument(q, "x-max-length-bytes") != ""
		})},
	{"queue with x-message-deduplication", "it drops duplicates without a plugin, and confirms them instead of sending a nack",
		queues(func(q *api.DefinedQueue) bool { return argument(q, "x-message-deduplication") == "true" })},
	{"policy with x-message-deduplication", "its queues confirm duplicates instead of sending a nack",
		policies(func(p *api.DefinedPolicy) bool { return string(p.Definition["x-message-deduplication"]) == "true" })},
	{"exchange of the type x-message-deduplication", "it starts with an empty cache, because its keys are not migrated",
		exchanges(func(x *api.DefinedExchange) bool { return x.Type == "x-message-deduplication" })},
	{"delayed-message exchange", "a dead-lettered message that returns to it is delayed again",
		exchanges(func(x *api.DefinedExchange) bool { return x.Type == "x-delayed-message" })},
	{"exchange of the type x-local-random", "it chooses among all bound queues, because all queues of a vhost are on the same nodes",
		exchanges(func(x *api.DefinedExchange) bool { return x.Type == "x-local-random" })},
	{"policy whose pattern uses lookaround", "it applies, except to names on which the pattern reaches the limit of backtracking",
		policies(func(p *api.DefinedPolicy) bool { return p.Pattern != nil && around.MatchString(*p.Pattern) })},
	{"mirroring policy", "it has no effect: placement rules decide how a vhost's queues are replicated",
		policies(func(p *api.DefinedPolicy) bool { return p.Definition["ha-mode"] != nil })},
	{"exchange of a hashing type with several bindings",
		"a key keeps its queue only if the bindings are made in the same order, which definitions do not record: " +
			"the import guesses it, so compare it with RabbitMQ's, or let the consumers empty the queues first",
		orderedExchanges},
}

// around matches the start of a lookahead or lookbehind in a regular expression.
var around = regexp.MustCompile(`\(\?<?[=!]`)

func queues(is func(*api.DefinedQueue) bool) func(*api.Definitions) (int, string) {
	return func(d *api.Definitions) (int, string) {
		return count(d.Queues, is, func(q *api.DefinedQueue) string { return called(q.Name, q.Vhost) })
	}
}

func exchanges(is func(*api.DefinedExchange) bool) func(*api.Definitions) (int, string) {
	return func(d *api.Definitions) (int, string) {
		return count(d.Exchanges, is, func(x *api.DefinedExchange) string { return called(x.Name, x.Vhost) })
	}
}

func policies(is func(*api.DefinedPolicy) bool) func(*api.Definitions) (int, string) {
	return func(d *api.Definitions) (int, string) {
		return count(d.Policies, is, func(p *api.DefinedPolicy) string { return called(p.Name, p.Vhost) })
	}
}

// count returns the number of matching items, and the name of the first.
func count[T any](list []T, is func(*T) bool, name func(*T) string) (n int, such string) {
	for i := range list {
		if !is(&list[i]) {
			continue
		}
		n++
		if n == 1 {
			such = name(&list[i])
		}
	}
	return n, such
}

func called(name, vhost string) string { return fmt.Sprintf("'%s' in vhost '%s'", name, vhost) }

// argument returns the value of a queue argument as JSON, or "" if it is not set.
func argument(q *api.DefinedQueue, name string) string { return string(q.Arguments[name]) }
