package route

import (
	"bytes"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// An MQTT message has a topic, whose levels become the words of its routing key. A level with dots
// becomes several words, so the key alone cannot decide whether an MQTT subscription matches.

// Subscribed reports whether a binding from a topic exchange to a queue belongs to MQTT
// subscriptions, and whether one of them matches the message's topic. steps is its cost.
type Subscribed func(source string, queue uint32, key string) (belongs, matches bool, steps int)

// RouteTopic is Route for an MQTT message, without the cache. key has a dot for each slash of topic,
// and both may have any length. The bindings of subscriptions match as their filters or
// subscribed decide, and all others by the key.
func (r *Router) RouteTopic(
	exchange, key []byte, topic string, subscribed Subscribed, headers func() message.Table, out []uint32,
) []uint32 {
	r.walk.topic = topic
	r.walk.subscribed = subscribed
	out = r.RouteAll(exchange, [][]byte{key}, headers, out)
	r.walk.topic = ""
	r.walk.subscribed = nil
	return out
}

// leaveByTopic follows the bindings of a topic exchange that match an MQTT message.
func (w *walk) leaveByTopic(x *exchange, out []uint32) []uint32 {
	nodes, steps := w.topics.match(&x.words, w.keys[0], w.limit-w.steps)
	w.steps += steps
	for _, n := range nodes {
		out = w.followByTopic(x, &n.bucket, true, out)
	}
	if w.over() || !strings.Contains(w.topic, ".") {
		return out
	}
	nodes, steps = w.topics.matchLevels(&x.words, []byte(w.topic), w.limit-w.steps)
	w.steps += steps
	for _, n := range nodes {
		out = w.followByTopic(x, &n.bucket, false, out)
	}
	return out
}

// followByTopic is follow for an MQTT message. byKey is set if the bindings match its routing key.
func (w *walk) followByTopic(x *exchange, at *bucket, byKey bool, out []uint32) []uint32 {
	if at.round == w.round {
		return out
	}
	at.round = w.round
	for i := 0; i < len(at.list) && !w.over(); i++ {
		if b := at.list[i]; w.accepts(x, b, byKey) {
			out = w.take(b, out)
		} else {
			w.steps += stepsLookup
		}
	}
	return out
}

// accepts reports whether an MQTT message follows a binding of x.
func (w *walk) accepts(x *exchange, b *binding, byKey bool) bool {
	switch {
	case b.filter != nil:
		return w.passes(b.filter)
	case b.to != nil:
		return byKey
	}
	belongs, matches, steps := w.subscribed(x.name, b.queue, b.key)
	w.steps += steps
	return matches || (byKey && !belongs)
}

// matchLevels is match for a topic. A '*' matches one word, or all the words of one level. The result
// includes the key of every filter that matches the topic.
func (t *topicWalk) matchLevels(root *node, topic []byte, limit int) (nodes []*node, steps int) {
	t.nextWord()
	t.enter(place{node: root})
	steps = stepsLookup + len(topic)/bytesPerStep
	for level := range bytes.SplitSeq(topic, []byte{'/'}) {
		t.before = append(t.before[:0], t.next...)
		for word := range bytes.SplitSeq(level, dot) {
			steps += 1 + len(t.next)*(stepsNode+len(word)/bytesPerStep)
			if steps > limit {
				return nil, steps
			}
			t.advance(word)
		}
		for _, p := range t.before {
			t.enter(p.afterStar())
		}
		if len(t.next) == 0 {
			break
		}
	}
	return t.matched(), steps
}
