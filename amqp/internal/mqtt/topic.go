package mqtt

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session"
)

const queuePrefix = "mqtt-subscription-"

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
func appendOriginal(dst, original []byte) []byte {
	for _, c := range string(original) {
		if disallowed(c) {
			c = utf8.RuneError
		}
		dst = utf8.AppendRune(dst, c)
	}
	return dst
}

// restoreDisallowed gives a delivery its exact topic if a matching filter has disallowed characters
// itself. That client accepts them, and U+FFFD would not match its filter.
func (o *outgoing) restoreDisallowed(exact string) {
	spells := func(x *entry.Subscription) bool { return strings.ContainsFunc(x.Name, disallowed) }
	if !bytes.Contains(o.Topic, []byte("\ufffd")) || !slices.ContainsFunc(o.matched, spells) {
		return
	}
	if name := []byte(exact); wire.IsText(name) && wire.IsTopic(name) {
		o.Topic = name
	}
}

// brokenRule returns the rule of the standard that a topic filter breaks, or "".
func brokenRule(filter string) string {
	if filter == "" {
		return "it is empty"
	}
	return topic.CheckWildcards(filter)
}

func errFilter(name, rule string) *wire.Error {
	return wire.Errorf(wire.InvalidFilter, "invalid topic filter %.100q: %s", name, rule)
}

// parseFilter validates a subscription's name, and returns its filter without $share/NAME/.
func parseFilter(name string) (filter string, shared bool, err *wire.Error) {
	if rule := brokenRule(name); rule != "" {
		return "", false, errFilter(name, rule)
	}
	if filter, shared = strings.CutPrefix(name, topic.SharePrefix); shared {
		var group string
		group, filter, _ = strings.Cut(filter, "/")
		if !wire.IsTopic([]byte(group)) || filter == "" || strings.ContainsFunc(name, unicode.IsControl) {
			return "", false, errFilter(name, "use $share/NAME/FILTER, without control characters, and without wildcards in NAME")
		}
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
