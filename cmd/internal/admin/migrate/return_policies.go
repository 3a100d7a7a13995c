package migrate

import (
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	pluginFederation    = "rabbitmq_federation"
	pluginDeduplication = "rabbitmq_message_deduplication"
)

// policyKeys says which RabbitMQ accepts which keys. Where the first version is uncertain, it has a later one.
var policyKeys = []struct {
	keys        string
	from, until version
	plugin      string
	operator    bool // operator policies accept the keys too
}{
	{keys: "message-ttl expires max-length max-length-bytes max-in-memory-length max-in-memory-bytes delivery-limit", operator: true},
	{keys: "overflow dead-letter-exchange dead-letter-routing-key alternate-exchange queue-mode"},
	{keys: "max-age stream-max-segment-size-bytes initial-cluster-size queue-leader-locator", from: version{3, 9}},
	{keys: "dead-letter-strategy queue-version", from: version{3, 10}},
	{keys: "consumer-timeout", from: version{3, 12}},
	{keys: "stream-filter-size-bytes", from: version{3, 13}},
	{keys: "target-group-size queue-version", from: version{3, 13}, operator: true},
	{keys: "overflow", from: version{4, 2}, operator: true},
	{keys: "delayed-retry-type delayed-retry-min delayed-retry-max consumer-disconnected-timeout", from: version{4, 3}},
	{keys: "ha-mode ha-params ha-sync-mode ha-sync-batch-size ha-promote-on-failure ha-promote-on-shutdown", until: version{4}},
	{keys: "queue-master-locator", until: version{4}},
	{keys: "federation-upstream federation-upstream-set federation-upstream-pattern", plugin: pluginFederation},
	{keys: "shards-per-node routing-key", plugin: "rabbitmq_sharding"},
	{keys: keyDeduplication + " x-cache-size x-cache-ttl x-cache-persistence", plugin: pluginDeduplication},
}

// acceptsKey reports whether a RabbitMQ accepts a key in a policy. It does if one of the vhost's has it.
func (b *broker) acceptsKey(vhost, key string, operator bool) bool {
	for _, x := range policyKeys {
		available := b.version.within(x.from, x.until) && (x.plugin == "" || b.hasPlugin(x.plugin))
		if available && (x.operator || !operator) && slices.Contains(strings.Fields(x.keys), key) {
			return true
		}
	}
	return slices.ContainsFunc(b.policies[vhost], func(p compiledPolicy) bool {
		return p.operator == operator && p.Definition[key] != nil && !strings.HasPrefix(key, "ha-") // those outlast an upgrade to 4
	})
}

func (r *returning) policy(p *api.DefinedPolicy) bool {
	name := named{p.Vhost, p.Name}
	return r.inJSON("policy", name, &p.Exact) && r.adaptPolicy(name, &p.NewPolicy, false)
}

// adaptPolicy removes the keys that the RabbitMQ refuses, and reports whether the policy is exported.
func (r *returning) adaptPolicy(name named, p *api.NewPolicy, operator bool) bool {
	switch p.ApplyTo {
	case "connections", "vhost":
		r.differ("policy with apply-to "+p.ApplyTo, name, "RabbitMQ has no such policies, so it is not exported")
		return false
	case "classic_queues", "quorum_queues", "streams":
		if r.there.version.before(version{3, 12}) {
			r.block("policy with apply-to "+p.ApplyTo, name, "it is not exported, because that needs RabbitMQ 3.12: apply it to queues")
			return false
		}
	}
	p.Definition = maps.Clone(p.Definition)
	for _, key := range slices.Sorted(maps.Keys(p.Definition)) {
		switch {
		case key == "delivery-limit" && r.misreadsLimit(p.Definition[key]): // that RabbitMQ has no limit by default
		case r.there.acceptsKey(name.Vhost, key, operator):
			continue
		case r.there.acceptsKey(name.Vhost, key, false):
			r.block("policy of an operator with the key "+key, name, "the key is not exported: put it into an ordinary policy")
		default:
			r.differ("policy with the key "+key, name, "this RabbitMQ lacks the key, so it is not exported")
		}
		delete(p.Definition, key)
	}
	return len(p.Definition) > 0
}

// findUncoveredPolicies names the queues that get another policy because theirs is not exported. That policy
// may drop their messages.
func (r *returning) findUncoveredPolicies() {
	exported := indexPolicies(&r.export)
	for _, q := range r.here.queues {
		for _, operator := range []bool{false, true} {
			old := r.here.policies.winner(&q, operator).name
			if next := exported.winner(&q, operator).name; next != "" && next != old {
				r.block("queue that would get the policy '"+next+"'", named{q.Vhost, q.Name},
					"its policy '"+old+"' is not exported: change the patterns, or give it a key that RabbitMQ has")
			}
		}
	}
}
