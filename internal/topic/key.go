package topic

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// KeyBytesMax is the length of the longest routing key that a message can carry.
const KeyBytesMax = 255

// AppendKey appends the key of a topic or filter, which has '.' for '/' and '*' for '+'. The key is
// as long as the topic.
func AppendKey[T ~string | ~[]byte](dst []byte, topic T) []byte {
	for i := range len(topic) {
		switch c := topic[i]; c {
		case '/':
			dst = append(dst, '.')
		case '+':
			dst = append(dst, '*')
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// Key returns the key of a topic or filter; see AppendKey.
func Key(topic string) string { return string(AppendKey(make([]byte, 0, len(topic)), topic)) }

// RoutingKey returns the routing key that a message with this topic carries.
func RoutingKey(topic string) string { return Shorten(Key(topic)) }

// OfKey returns the topic of a message that has only a routing key.
func OfKey(key string) string { return strings.ReplaceAll(key, ".", "/") }

// IsPlain reports whether a topic's routing key matches the key of a plain filter exactly if the
// topic matches that filter.
func IsPlain(topic string) bool {
	return len(topic) <= KeyBytesMax && !strings.Contains(topic, ".") && !strings.HasPrefix(topic, "$")
}

// Shorten returns a text of at most KeyBytesMax bytes unchanged. In a longer one it replaces the
// middle by a digest, so that exactly KeyBytesMax bytes remain.
func Shorten(text string) string {
	if len(text) <= KeyBytesMax {
		return text
	}
	const headBytes, tailBytes = 160, 63
	head := strings.ToValidUTF8(text[:headBytes], "")
	tail := strings.ToValidUTF8(text[len(text)-tailBytes:], "")
	sum := sha256.Sum256([]byte(text))
	digest := hex.EncodeToString(sum[:])
	return head + digest[:min(KeyBytesMax-len(head)-len(tail), len(digest))] + tail
}

// KeyMatches reports whether the key of a filter matches a routing key. A leading wildcard does not
// match a key that starts with '$'.
func KeyMatches(pattern, key string) bool { return matches(pattern, key, ".", "*") }

// Annotation is the AMQP 1.0 delivery annotation in which a message keeps its MQTT original. Its
// value is the QoS, the retain flag, the time of arrival (8 bytes of Unix ms; 0 if unknown), the
// topic unless the routing key preserves it (after 2 bytes of length), and the properties.
const Annotation = "x-mqtt"

// Annotated returns the topic of a message that has a routing key and a value of Annotation, which
// may be nil. It ignores a topic that does not belong to the key.
func Annotated(key string, value []byte) string {
	const lengthAt, topicAt = 10, 12
	if len(value) > topicAt {
		end := topicAt + int(value[lengthAt])<<8 + int(value[lengthAt+1])
		if topic := string(value[topicAt:min(end, len(value))]); RoutingKey(topic) == key {
			return topic
		}
	}
	return OfKey(key)
}
