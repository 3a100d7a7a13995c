package policies

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// policyKey describes a policy key of RabbitMQ or its plugins: the queue types that do not support
// it, the corresponding argument if it has an effect here, and the gate that introduced
// that effect.
type policyKey struct {
	key, argument string
	unsupported   settings.Types
	check         settings.Check
	since         feature.Gate
}

var policyKeys = []policyKey{
	{key: "message-ttl", argument: "x-message-ttl", unsupported: settings.Stream, check: settings.CheckTime},
	{key: "expires", argument: "x-expires", unsupported: settings.Stream, check: settings.CheckExpires},
	{key: "max-length", argument: "x-max-length", unsupported: settings.Stream, check: settings.CheckNotNegative},
	{key: "max-length-bytes", argument: "x-max-length-bytes", check: settings.CheckNotNegative},
	{key: "overflow", argument: "x-overflow", unsupported: settings.Stream, check: settings.CheckOverflow},
	{key: "dead-letter-exchange", argument: "x-dead-letter-exchange", unsupported: settings.Stream, check: settings.CheckText},
	{key: "dead-letter-routing-key", argument: "x-dead-letter-routing-key", unsupported: settings.Stream, check: settings.CheckText},
	{
		key:         "dead-letter-strategy",
		argument:    settings.ArgumentStrategy,
		unsupported: settings.Classic | settings.Stream,
		check:       settings.CheckStrategy,
		since:       feature.DeadLettersAwaitRoute,
	},
	{
		key: "delivery-limit", argument: settings.ArgumentDeliveryLimit, unsupported: settings.Classic | settings.Stream,
		check: settings.CheckInteger,
	},
	{key: "consumer-timeout", argument: "x-consumer-timeout", check: settings.CheckExpires},
	{
		key: settings.PolicyTimeoutAction, argument: settings.ArgumentTimeoutAction,
		check: settings.CheckTimeoutAction, since: feature.ReleasingTimeouts,
	},
	{key: "delayed-retry-type", argument: "x-delayed-retry-type", check: settings.CheckRetry, since: feature.RetryPolicies},
	{key: "delayed-retry-min", argument: "x-delayed-retry-min", check: settings.CheckTime, since: feature.RetryPolicies},
	{key: "delayed-retry-max", argument: "x-delayed-retry-max", check: settings.CheckTime, since: feature.RetryPolicies},
	{key: "alternate-exchange", argument: settings.ArgumentAlternate, check: settings.CheckText},
	{key: "mqtt-single-receiver", argument: settings.ArgumentSingleReceiver, check: settings.CheckBool, since: feature.RecordedAttempts},
	{key: KeyTrace, check: checkTrace, since: feature.Tracing},
	{
		key: settings.ArgumentDeduplication, argument: settings.ArgumentDeduplication,
		check: settings.CheckBool, since: feature.Deduplication,
	},
	{key: settings.ArgumentCacheSize, argument: settings.ArgumentCacheSize, check: settings.CheckPositive, since: feature.Deduplication},
	{key: settings.ArgumentCacheTTL, argument: settings.ArgumentCacheTTL, check: settings.CheckPositive, since: feature.Deduplication},
	{key: settings.ArgumentCachePersistence, check: settings.CheckPersistence, since: feature.Deduplication},

	{key: "consumer-disconnected-timeout"},
	{key: "federation-upstream"},
	{key: "federation-upstream-pattern"},
	{key: "federation-upstream-set"},
	{key: "ha-mode", unsupported: settings.Quorum | settings.Stream},
	{key: "ha-params", unsupported: settings.Quorum | settings.Stream},
	{key: "ha-promote-on-failure", unsupported: settings.Quorum | settings.Stream},
	{key: "ha-promote-on-shutdown", unsupported: settings.Quorum | settings.Stream},
	{key: "ha-sync-batch-size", unsupported: settings.Quorum | settings.Stream},
	{key: "ha-sync-mode", unsupported: settings.Quorum | settings.Stream},
	{key: "initial-cluster-size", unsupported: settings.Classic | settings.Quorum},
	{
		key: "max-age", argument: settings.ArgumentMaxAge, unsupported: settings.Classic | settings.Quorum,
		check: settings.CheckAge, since: feature.Streams,
	},
	{key: "max-in-memory-bytes", unsupported: settings.Classic | settings.Stream},
	{key: "max-in-memory-length", unsupported: settings.Classic | settings.Stream},
	{key: "queue-leader-locator"},
	{key: "queue-master-locator", unsupported: settings.Quorum | settings.Stream},
	{key: "queue-mode", unsupported: settings.Quorum | settings.Stream},
	{key: "queue-version"},
	{key: "routing-key"},
	{key: "shards-per-node"},
	{key: "stream-filter-size-bytes"},
	{
		key:         "stream-max-segment-size-bytes",
		argument:    settings.ArgumentSegment,
		unsupported: settings.Classic | settings.Quorum,
		check:       settings.CheckNotNegative,
		since:       feature.Streams,
	},
	{key: "target-group-size", unsupported: settings.Classic | settings.Stream},
}

// KnowsKey reports whether this broker, or any version of RabbitMQ or its plugins, has a policy key.
func KnowsKey(key string) bool {
	known := slices.Contains(ModeKeys, key)
	for i := range policyKeys {
		known = known || policyKeys[i].key == key
	}
	for i := range sessionPolicyChecks {
		known = known || sessionPolicyChecks[i].key == key
	}
	return known
}

// AsArguments translates the keys of merged definitions into arguments. of is the queue's type, or 0 for an exchange.
func AsArguments(merged message.Table, of settings.Types, level uint64) message.Table {
	var t message.Table
	for i := range policyKeys {
		k := &policyKeys[i]
		if value, ok := merged.Get(k.key); ok && k.argument != "" && k.counts(value, merged, of, level) {
			t = append(t, message.Field{Key: k.argument, Value: value})
		}
	}
	return t
}

// counts reports whether a key's value takes effect. A policy stored before the key was supported
// may have an invalid value, which is ignored.
func (k *policyKey) counts(value any, all message.Table, of settings.Types, level uint64) bool {
	if k.since == 0 {
		return true
	}
	if !k.since.In(level) || of.Rejects(k.argument) {
		return false
	}
	return k.check == nil || k.check(value, all) == ""
}

// Merge merges the definitions of a policy and an operator policy. If both set a key,
// the smaller number wins, or else the operator's value. The result may share memory with own.
func Merge(own, operator message.Table, level uint64) message.Table {
	if len(operator) == 0 {
		return own
	}
	t := slices.Clone(own)
	for _, f := range operator {
		if value, ok := own.Get(f.Key); !ok || !tighter(f.Key, value, f.Value, level) {
			t = t.With(f.Key, f.Value)
		}
	}
	return t
}

// tighter reports whether a is a stricter limit than b. A negative delivery limit means unlimited.
func tighter(key string, a, b any, level uint64) bool {
	x, xIsInt := message.Integer(a)
	y, yIsInt := message.Integer(b)
	isDeliveryLimit := key == "delivery-limit" || key == settings.ArgumentDeliveryLimit
	if feature.UnlimitedDeliveryLimit.In(level) && isDeliveryLimit && min(x, y) < 0 {
		x, y = y, x
	}
	return xIsInt && yIsInt && x < y
}

// Overlay merges a queue's or exchange's own arguments with those from its policies. If both set
// a key, the smaller number wins, or else the own argument; overrules has the exceptions.
func Overlay(own, definition message.Table, level uint64) message.Table {
	if len(definition) == 0 {
		return own
	}
	t := slices.Clone(own)
	for _, f := range definition {
		if value, ok := own.Get(f.Key); !ok || tighter(f.Key, f.Value, value, level) ||
			(feature.PolicyOverrulesArgument.In(level) && overrules(f.Key, own)) {
			t = t.With(f.Key, f.Value)
		}
	}
	return t
}

// overrules reports whether a policy's value overrides the queue's argument. It does for all keys
// of a stream, for those of deduplication, and for a quorum queue's overflow and retry type.
func overrules(key string, own message.Table) bool {
	if key == settings.ArgumentTimeoutAction {
		return settings.TimeoutActionOf(own) == settings.ActionUnset // the queue's own value is invalid
	}
	of := settings.TypeOf(own)
	isMode := key == "x-overflow" || key == "x-delayed-retry-type"
	return of == settings.Stream || settings.IsDeduplicationKey(key) || (isMode && of == settings.Quorum)
}
