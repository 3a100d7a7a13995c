package settings

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The exchange type, and the arguments, that turn deduplication on. Policies use the same keys.
const (
	TypeDeduplicating        = "x-message-deduplication"
	ArgumentDeduplication    = "x-message-deduplication"
	ArgumentCacheSize        = "x-cache-size"
	ArgumentCacheTTL         = "x-cache-ttl"
	ArgumentCachePersistence = "x-cache-persistence" // has no effect, because all keys are durable
)

// IsDeduplicationKey reports whether an argument is about deduplication.
func IsDeduplicationKey(key string) bool {
	return slices.Contains([]string{ArgumentDeduplication, ArgumentCacheSize, ArgumentCacheTTL, ArgumentCachePersistence}, key)
}

// Positive returns a positive integer, which may be given as text, or else 0.
func Positive(value any) int64 {
	n, _ := message.Integer(value)
	if text, ok := value.(string); ok {
		n, _ = strconv.ParseInt(text, 10, 64)
	}
	return max(n, 0)
}

// CheckPositive accepts what Positive does.
func CheckPositive(value any, _ message.Table) string {
	if Positive(value) == 0 {
		return "expected an integer greater than 0"
	}
	return ""
}

// CheckPersistence is the check of x-cache-persistence.
var CheckPersistence = OneOf("expected 'disk' or 'memory'", "disk", "memory")

// SwitchOf parses a boolean, which may be given as text or as 0 or 1.
func SwitchOf(value any) (on, ok bool) {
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

// AsksForDeduplication reports whether a queue's arguments, or a policy, turn deduplication on.
func AsksForDeduplication(t message.Table) bool {
	value, _ := t.Get(ArgumentDeduplication)
	on, _ := SwitchOf(value)
	return on
}

// TextStreamDuplicates is the refusal of deduplication for a stream.
const TextStreamDuplicates = "a stream does not deduplicate: bind it to an exchange of the type " + TypeDeduplicating

// ChecksDeduplication reports whether a new queue is refused at a feature level if its
// x-message-deduplication cannot take effect.
func ChecksDeduplication(level uint64) bool {
	return feature.Deduplication.In(level) && !feature.IgnoredDeduplication.In(level)
}

// CheckDeduplication returns why a new queue cannot have an argument about deduplication, or "".
func CheckDeduplication(f message.Field, of Types, level uint64) string {
	if f.Key != ArgumentDeduplication || !ChecksDeduplication(level) {
		return ""
	}
	switch on, ok := SwitchOf(f.Value); {
	case !ok:
		return "expected true or false"
	case on && of == Stream:
		return TextStreamDuplicates
	}
	return ""
}

// RefuseCache returns why a new deduplicating exchange cannot have its arguments, or "". what names it.
func RefuseCache(what string, t message.Table) string {
	for _, x := range [...]struct {
		key   string
		check Check
	}{{ArgumentCacheSize, CheckPositive}, {ArgumentCacheTTL, CheckPositive}, {ArgumentCachePersistence, CheckPersistence}} {
		value, given := t.Get(x.key)
		if wrong := x.check(value, t); wrong != "" && (given || x.key == ArgumentCacheSize) {
			return fmt.Sprintf("missing or invalid arg '%s' for %s: %s", x.key, what, wrong)
		}
	}
	return ""
}
