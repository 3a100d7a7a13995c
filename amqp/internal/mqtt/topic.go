package mqtt

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// topicBytesMax is the longest topic or topic filter: the length of a routing key.
	topicBytesMax = 255
	sharePrefix   = "$share/"
	queuePrefix   = "mqtt-subscription-"
)

// appendKey appends the routing key of a topic, or the binding key of a topic filter.
func appendKey[T ~string | ~[]byte](dst []byte, topic T) []byte {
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

// appendTopic appends the topic of a routing key. Characters that no topic may have become U+FFFD,
// as does an empty key: clients disconnect at an invalid topic, and would get it again.
func appendTopic(dst, key []byte) []byte {
	if len(key) == 0 {
		return utf8.AppendRune(dst, utf8.RuneError)
	}
	for _, c := range string(key) {
		switch {
		case c == '.':
			c = '/'
		case c == '+', c == '#', disallowed(c):
			c = utf8.RuneError
		}
		dst = utf8.AppendRune(dst, c)
	}
	return dst
}

// disallowed reports whether the standard lets a client treat a character as a malformed packet.
func disallowed(c rune) bool {
	return unicode.IsControl(c) || (c > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, c))
}

// appendOriginal appends a publisher's topic, with U+FFFD for its disallowed characters.
func appendOriginal(dst, topic []byte) []byte {
	for _, c := range string(topic) {
		if disallowed(c) {
			c = utf8.RuneError
		}
		dst = utf8.AppendRune(dst, c)
	}
	return dst
}

// parseFilter validates a subscription's name, and returns its filter without $share/NAME/.
func parseFilter(name string) (filter string, shared bool, err *wire.Error) {
	invalid := func(rule string) (string, bool, *wire.Error) {
		return "", false, wire.Errorf(wire.InvalidFilter, "invalid topic filter %.100q: %s", name, rule)
	}
	if name == "" || len(name) > topicBytesMax {
		return invalid(fmt.Sprintf("it needs 1 to %d bytes", topicBytesMax))
	}
	if filter, shared = strings.CutPrefix(name, sharePrefix); shared {
		var group string
		group, filter, _ = strings.Cut(filter, "/")
		if !wire.IsTopic([]byte(group)) || filter == "" || strings.ContainsFunc(name, unicode.IsControl) {
			return invalid("use $share/NAME/FILTER, without control characters, and without wildcards in NAME")
		}
	}
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > 1 && strings.ContainsAny(level, "+#") {
			return invalid("a wildcard must be a whole level")
		}
	}
	if strings.Contains(filter, "#/") {
		return invalid("# must be the last level")
	}
	return filter, shared, nil
}

// queueName returns the name of a client's or a shared subscription's queue. If the name would be
// too long, the end of owner is replaced by a digest.
func queueName(owner, suffix string) string {
	if room := math.MaxUint8 - len(queuePrefix) - len(suffix); len(owner) > room {
		digest := session.ClientDigest(owner)
		owner = strings.ToValidUTF8(owner[:room-len(digest)], "") + digest
	}
	return queuePrefix + owner + suffix
}

// filterMatches reports whether a subscription matches a topic by the standard's rules, in which a
// dot separates no levels.
func filterMatches(name, topic string) bool {
	filter, _, _ := parseFilter(name)
	levels := strings.Split(topic, "/")
	for want := range strings.SplitSeq(filter, "/") {
		if want == "#" {
			return true
		}
		if len(levels) == 0 || (want != "+" && want != levels[0]) {
			return false
		}
		levels = levels[1:]
	}
	return len(levels) == 0
}

// subscriptions is a session's subscriptions, sorted by key and name. The keys with a common prefix
// are adjacent, so the list serves as a trie.
type subscriptions []*entry.Subscription

func (l subscriptions) search(x *entry.Subscription) (at int, ok bool) {
	return slices.BinarySearchFunc(l, x, func(a, b *entry.Subscription) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.Name, b.Name))
	})
}

func (l *subscriptions) put(x entry.Subscription) {
	if at, ok := l.search(&x); ok {
		(*l)[at] = &x
	} else {
		*l = slices.Insert(*l, at, &x)
	}
}

func (l *subscriptions) remove(x *entry.Subscription) {
	if at, ok := l.search(x); ok {
		*l = slices.Delete(*l, at, at+1)
	}
}

// narrow returns the subscriptions whose keys continue with text. All keys of l agree in their
// first offset bytes.
func (l subscriptions) narrow(offset int, text string) subscriptions {
	l = l[sort.Search(len(l), func(i int) bool { return l[i].Key[offset:] >= text }):]
	return l[:sort.Search(len(l), func(i int) bool { return !strings.HasPrefix(l[i].Key[offset:], text) })]
}

// match appends the subscriptions whose keys, from offset on, match the rest of a routing key. A
// leading wildcard does not match a key that starts with '$'.
func (l subscriptions) match(found subscriptions, offset int, key string) subscriptions {
	if len(l) == 0 {
		return found
	}
	word, rest, continues := strings.Cut(key, ".")
	wildcards := offset > 0 || !strings.HasPrefix(key, "$")
	if wildcards {
		found = append(found, l.narrow(offset, "#")...)
	}
	for i, want := range [...]string{word, "*"} {
		if (i == 0 && (word == "*" || word == "#")) || (i == 1 && !wildcards) {
			continue
		}
		same := l.narrow(offset, want)
		end := offset + len(want)
		if continues {
			found = same.narrow(end, ".").match(found, end+1, rest)
			continue
		}
		for ; len(same) > 0 && len(same[0].Key) == end; same = same[1:] {
			found = append(found, same[0])
		}
		found = append(found, same.narrow(end, ".#")...)
	}
	return found
}
