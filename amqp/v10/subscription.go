package v10

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// A durable subscription is a durable queue that is named after a container-id and a link name.

const (
	// queueNameMax is the longest queue name in bytes.
	queueNameMax = 255
	// argumentSubscription is the queue argument that holds a hash of a durable subscription's
	// container-id and link name. The queue's name alone is ambiguous: client "a.b" with link "c" and
	// client "a" with link "b.c" share it.
	argumentSubscription = "x-subscription"
	// argumentTopic holds a hash of a durable subscription's topic and selector. Its bindings cannot show whether
	// a client asks for another topic, because administrators change them too.
	argumentTopic = "x-subscription-topic"
)

// digest returns 32 hex digits that identify a list of strings.
func digest(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:16])
}

// subscriptionQueue returns the name of the queue of a link's durable subscription, and whether it
// exists. The name joins the container-id and the link name; a hashed name is used if that is
// invalid or belongs to another subscription. An existing queue without argumentSubscription was
// made by an earlier release and keeps its name, however long.
func (r *receiver) subscriptionQueue(l *inLink) (name string, exists bool) {
	own := digest(r.container, l.name)
	plain := "subscription." + r.container + "." + l.name
	hashed := hashedName(plain, own)
	if q, ok := r.look.Queue(r.vhost, hashed); ok && queueArgument(q.Arguments, argumentSubscription) == own {
		return hashed, true
	}
	if q, ok := r.look.Queue(r.vhost, plain); ok {
		if owner := queueArgument(q.Arguments, argumentSubscription); owner == "" || owner == own {
			return plain, true
		}
		return hashed, false
	}
	if !validName(plain) {
		return hashed, false
	}
	return plain, false
}

func validName(name string) bool {
	return len(name) <= queueNameMax && !strings.ContainsFunc(name, unprintable)
}

func unprintable(r rune) bool { return !unicode.IsPrint(r) }

// hashedName returns a valid queue name that ends with the hash sum. It keeps the start of the
// readable name plain, so that the patterns of permissions and policies still match.
func hashedName(plain, sum string) string {
	start := strings.ToValidUTF8(plain[:min(len(plain), queueNameMax-len(sum)-1)], "")
	return strings.Map(func(r rune) rune {
		if unprintable(r) {
			return '_'
		}
		return r
	}, start) + "~" + sum
}

// queueArgument returns a string argument of a queue, or "".
func queueArgument(arguments []byte, key string) string {
	t, _ := message.ParseTable(arguments)
	value, _ := t.Get(key)
	text, _ := value.(string)
	return text
}

// lookUp handles an attach without a source, with which a client looks up a durable subscription in
// order to delete it.
func (r *receiver) lookUp(l *inLink, answer *wire.Attach) *fault {
	name, exists := r.subscriptionQueue(l)
	if !exists {
		return refuse(notFound, "no subscription %q of client %q", l.name, r.container)
	}
	l.at = place{queue: name, subscription: true, lookupOnly: true}
	answer.Source = wire.Append(nil, &wire.Source{Address: amqp10.Append(nil, convert.Queue(name)), Durable: 2, ExpiryPolicy: "never"})
	return nil
}

// subscribe declares and binds the queue of a durable subscription.
func (r *receiver) subscribe(l *inLink, ref entry.Ref) {
	at := &l.at
	other := r.isOther(at)
	if r.shared.Closing.Load() { // a lookup may have failed
		return
	}
	if other {
		r.tryBinding(at, ref)
		r.session.Do(&entry.QueueDelete{Ref: ref, Name: at.queue, IfUnused: !r.sole, NoWait: true})
		if !validName(at.queue) {
			at.queue = hashedName(at.queue, digest(r.container, l.name))
		}
	}
	if validName(at.queue) { // else an earlier release has made the queue, and a declare is refused
		r.session.Do(&entry.QueueDeclare{Ref: ref, Name: at.queue, Durable: true, NoWait: true, Arguments: r.queueArguments(l)})
	}
	r.bind(at, ref)
}

// tryBinding fails the link if its queue cannot be bound. Otherwise a refused attach would delete the subscription.
func (r *receiver) tryBinding(at *place, ref entry.Ref) {
	if slices.ContainsFunc(r.look.BindingsTo(r.vhost, at.queue), at.isBinding) {
		return
	}
	r.bind(at, ref)
	r.session.Do(&entry.QueueUnbind{Binding: at.binding(ref)})
}

func (at *place) isBinding(b core.BindingInfo) bool {
	return b.Source == at.exchange && b.Key == at.key && bytes.Equal(b.Arguments, at.bindingArguments())
}

func (at *place) topicDigest() string {
	return digest(at.exchange, at.key, string(at.bindingArguments()))
}

// unsubscribe deletes the durable subscription of a link that its client closes. The state machine
// refuses that while another connection with the same container-id consumes from it. The check is
// skipped for a connection that has its container-id exclusively, because any remaining consumer is
// then a leftover of its own named session.
func (r *receiver) unsubscribe(l *inLink) {
	ref := entry.Ref{Channel: l.channel}
	r.settleByDefault(l.session, l)
	r.session.Do(&entry.Cancel{Ref: ref, Tag: consumerTag, NoWait: true})
	r.session.Do(&entry.QueueDelete{Ref: ref, Name: l.at.queue, IfUnused: !r.sole, NoWait: true})
}

// queueArguments returns the arguments of the queue that is created for a link. In a named session
// they include a unique value. Otherwise the state machine would mistake the declare for a repeat
// of an earlier connection's, and reuse that queue.
func (r *receiver) queueArguments(l *inLink) []byte {
	var t message.Table
	if l.at.subscription {
		t = append(t, message.Field{Key: argumentSubscription, Value: digest(r.container, l.name)})
		t = append(t, message.Field{Key: argumentTopic, Value: l.at.topicDigest()})
	} else if r.session.Grant().Named {
		t = append(t, message.Field{Key: argumentSubscription, Value: digest(l.at.queue)})
	}
	if l.at.noLocal {
		t = append(t, message.Field{Key: core.ArgumentNoLocal, Value: cmp.Or(session.ClientDigest(r.container), "connection")})
	}
	if t == nil {
		return nil
	}
	return message.AppendTable(nil, t)
}

// isOther reports whether the existing subscription has a different topic, selector or noLocal. JMS
// requires that subscribing then replaces it.
func (r *receiver) isOther(at *place) bool {
	q, ok := r.look.Queue(r.vhost, at.queue)
	if ok && at.noLocal != (queueArgument(q.Arguments, core.ArgumentNoLocal) != "") {
		return true
	}
	if topic := queueArgument(q.Arguments, argumentTopic); topic != "" {
		return topic != at.topicDigest()
	}
	// An earlier release has made the queue. It took the same address for another key, if that had escapes or a scheme.
	bindings := r.look.BindingsTo(r.vhost, at.queue)
	return len(bindings) > 0 && !slices.ContainsFunc(bindings, func(b core.BindingInfo) bool {
		if b.Key == unescape(at.key) || b.Key == schemeTopic+at.key {
			b.Key = at.key
		}
		return at.isBinding(b)
	})
}
