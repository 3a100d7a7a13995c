package core

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The exchange type, and the arguments, that turn deduplication on. Policies use the same keys.
const (
	typeDeduplicating        = "x-message-deduplication"
	argumentDeduplication    = "x-message-deduplication"
	argumentCacheSize        = "x-cache-size"
	argumentCacheTTL         = "x-cache-ttl"
	argumentCachePersistence = "x-cache-persistence" // has no effect, because all keys are durable
)

func isDeduplicationKey(key string) bool {
	return slices.Contains([]string{argumentDeduplication, argumentCacheSize, argumentCacheTTL, argumentCachePersistence}, key)
}

// positive returns a positive integer, which may be given as text, or else 0.
func positive(value any) int64 {
	n, _ := message.Integer(value)
	if text, ok := value.(string); ok {
		n, _ = strconv.ParseInt(text, 10, 64)
	}
	return max(n, 0)
}

func checkPositive(value any, _ message.Table) string {
	if positive(value) == 0 {
		return "expected an integer greater than 0"
	}
	return ""
}

var checkPersistence = oneOf("expected 'disk' or 'memory'", "disk", "memory")

// switchOf parses a boolean, which may be given as text or as 0 or 1.
func switchOf(value any) (on, ok bool) {
	switch x := value.(type) {
	case bool:
		return x, true
	case string:
		on, err := strconv.ParseBool(x)
		return on, err == nil
	}
	n, ok := message.Integer(value)
	return n == 1, ok && (n == 0 || n == 1)
}

// asksForDeduplication reports whether a queue's arguments, or a policy, turn deduplication on.
func asksForDeduplication(t message.Table) bool {
	value, _ := t.Get(argumentDeduplication)
	on, _ := switchOf(value)
	return on
}

const textStreamDuplicates = "a stream does not deduplicate: bind it to an exchange of the type " + typeDeduplicating

// checksDeduplication reports whether a new queue is refused at a feature level if its
// x-message-deduplication cannot take effect.
func checksDeduplication(level uint64) bool {
	return feature.Deduplication.In(level) && !feature.IgnoredDeduplication.In(level)
}

// checkDeduplication returns why a new queue cannot have an argument about deduplication, or "".
func checkDeduplication(f message.Field, of queueTypes, level uint64) string {
	if f.Key != argumentDeduplication || !checksDeduplication(level) {
		return ""
	}
	switch on, ok := switchOf(f.Value); {
	case !ok:
		return "expected true or false"
	case on && of == stream:
		return textStreamDuplicates
	}
	return ""
}

// declaresDeduplication reports whether an exchange is to deduplicate, at once or after a delay.
func declaresDeduplication(x *entry.ExchangeDeclare) bool {
	return x.Type == typeDeduplicating || (x.Type == typeDelayed && text(tableOf(x.Arguments), "x-delayed-type") == typeDeduplicating)
}

// checkCache validates the arguments of a new deduplicating exchange.
func (v *vhost) checkCache(name string, t message.Table) (Code, string) {
	for _, x := range [...]struct {
		key   string
		check argumentCheck
	}{{argumentCacheSize, checkPositive}, {argumentCacheTTL, checkPositive}, {argumentCachePersistence, checkPersistence}} {
		value, given := t.Get(x.key)
		if wrong := x.check(value, t); wrong != "" && (given || x.key == argumentCacheSize) {
			return CodePreconditionFailed, fmt.Sprintf("missing or invalid arg '%s' for %s: %s", x.key, v.named("exchange", name), wrong)
		}
	}
	return CodeOK, ""
}

// configureCache applies the arguments and policies of a deduplicating exchange.
func (v *vhost) configureCache(x *exchange, t message.Table) {
	size, _ := t.Get(argumentCacheSize)
	ttl, _ := t.Get(argumentCacheTTL)
	c := v.keyCache(x.Cache)
	c.size = positive(size)
	c.ttl = min(positive(ttl), expiryMax)
	v.router.Deduplicate(x.Name, x.Cache)
}

// beginDeduplication gives effect to the arguments and policies that were stored, but ignored,
// without feature.Deduplication.
func (v *vhost) beginDeduplication() {
	for q := range v.queues.all() {
		if bytes.Contains(q.Arguments, []byte(argumentDeduplication)) ||
			asksForDeduplication(q.policy.argumentTable()) || asksForDeduplication(q.operator.argumentTable()) {
			v.configure(q)
		}
	}
}
