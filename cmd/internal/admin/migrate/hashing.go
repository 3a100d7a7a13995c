package migrate

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/pattern"
)

func hashesHeader(x *api.DefinedExchange) bool {
	return definitions.HashingType(x) == "x-consistent-hash" && x.Arguments["hash-header"] != nil
}

// orderedExchanges finds the hashing exchanges whose mapping depends on the order of their bindings.
func orderedExchanges(d *api.Definitions) (n int, such string) {
	bindings := map[[2]string]int{}
	for _, b := range d.Bindings {
		bindings[[2]string{b.Vhost, b.Source}]++
	}
	return exchanges(func(x *api.DefinedExchange) bool {
		return definitions.HashingType(x) != "" && bindings[[2]string{x.Vhost, x.Name}] > 1
	})(d)
}

// shardPrefix starts the names of the queues that RabbitMQ's sharding plugin declares.
const shardPrefix = "sharding: "

// shardedExchanges returns a blocker if the sharding plugin is in use. Its consumers name the exchange as
// their queue, which does not exist on this broker.
func shardedExchanges(b *broker) []Finding {
	var policies []func(*api.DefinedExchange) bool
	for _, p := range b.definitions.Policies {
		if p.Definition["shards-per-node"] == nil || p.Pattern == nil || !slices.Contains([]string{"", "all", "exchanges"}, p.ApplyTo) {
			continue
		}
		if names, err := pattern.CompileBounded(*p.Pattern); err == nil { // an invalid pattern is a blocker of its own
			policies = append(policies, func(x *api.DefinedExchange) bool { return x.Vhost == p.Vhost && names.MatchString(x.Name) })
		}
	}
	isSharded := func(x *api.DefinedExchange) bool {
		return slices.ContainsFunc(policies, func(matches func(*api.DefinedExchange) bool) bool { return matches(x) })
	}
	objects := defined("exchange with a sharding policy", exchanges(isSharded))(b)
	if objects == "" && slices.Contains(b.plugins, "rabbitmq_sharding") {
		objects = listed("queue of a sharded exchange", func(q *queue) bool { return strings.HasPrefix(q.Name, shardPrefix) })(b)
	}
	if objects == "" {
		return nil
	}
	return []Finding{finding(objects, "there is no sharding plugin, so a consumer that names the exchange gets 404: "+
		"bind queues of your own to the exchange, let the consumers name them, and delete the policy and the plugin's queues")}
}
