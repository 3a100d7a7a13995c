package stomp

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// The prefixes of destinations.
const (
	toQueue    = "/queue"
	toTopic    = "/topic"
	toExchange = "/exchange"
	toExisting = "/amq/queue"
	toReply    = "/reply-queue"
	toTemp     = "/temp-queue"
)

var prefixes = []string{toQueue, toTopic, toExchange, toExisting, toReply, toTemp}

const (
	// destinationBytesMax leaves room for an exchange and a routing key with escapes.
	destinationBytesMax = 2048
	// declaredKept is how many declared queues a connection remembers. It declares others at each use.
	declaredKept = 10_000
	// declaredBytesKept is the size up to which the arguments of a declared queue are remembered.
	declaredBytesKept = 1 << 10
)

// destination is a parsed destination header. For a queue, key is the queue's name.
type destination struct{ prefix, exchange, key string }

// binds reports whether a subscription needs a queue of its own.
func (d destination) binds() bool { return d.prefix == toTopic || d.prefix == toExchange }

// prefixOf returns the known prefix of a destination, or "".
func prefixOf(text string) string {
	for _, prefix := range prefixes {
		if rest, ok := strings.CutPrefix(text, prefix); ok && (rest == "" || rest[0] == '/') {
			return prefix
		}
	}
	return ""
}

// destinationOf returns the destination of a SEND or SUBSCRIBE. A bare name is a queue.
func (r *receiver) destinationOf(f *frame) (d destination, err *fault) {
	text, ok := f.lookup("destination")
	if !ok {
		return d, missing("Missing destination", f, "destination")
	}
	f.bound("destination", destinationBytesMax)
	if f.invalid != nil {
		return d, f.invalid
	}
	d.prefix = prefixOf(text)
	if d.prefix == "" && strings.Contains(text, "/") {
		return d, skipped("Unknown destination", "%.100q must begin with one of %s", text, strings.Join(prefixes, ", "))
	}
	name := strings.TrimPrefix(text[len(d.prefix):], "/")
	d.key = name
	switch d.prefix {
	case "":
		d.prefix = toQueue
	case toTopic:
		d.exchange = r.opts.STOMP.TopicExchange
	case toExchange:
		name, d.key, _ = strings.Cut(name, "/")
		d.exchange = strings.ReplaceAll(name, "%2F", "/")
	case toTemp:
		return d, skipped(titleInvalidDestination, "%.100q is valid only in the header 'reply-to'", text)
	}
	if name == "" || (d.prefix != toReply && strings.Contains(d.key, "/")) {
		return d, skipped(titleInvalidDestination, "%.100q needs one name after %s: write a slash in a name as %%2F", text, d.prefix)
	}
	d.key = strings.ReplaceAll(d.key, "%2F", "/")
	return d, nil
}

// formatDestination returns the destination header of a delivery.
func formatDestination(exchange, key []byte, topicExchange string) string {
	var b []byte
	switch string(exchange) {
	case "":
		b = appendName([]byte(toQueue), key)
	case topicExchange:
		b = appendName([]byte(toTopic), key)
	default:
		if b = appendName([]byte(toExchange), exchange); len(key) > 0 {
			b = appendName(b, key)
		}
	}
	return string(b)
}

func appendName(b, name []byte) []byte {
	b = append(b, '/')
	for _, c := range name {
		if c == '/' || c == '%' || c < ' ' || c >= utf8.RuneSelf {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// durable returns the header durable, which is also called persistent.
func durable(f *frame, absent bool) bool { return f.flag("durable", f.flag("persistent", absent)) }

// declaration returns the command that declares a destination's queue as the frame's headers ask.
func declaration(f *frame, d destination, name string) *entry.QueueDeclare {
	x := &entry.QueueDeclare{Ref: onMain, Name: name, Durable: durable(f, !d.binds())}
	x.AutoDelete = f.flag("auto-delete", d.binds() || !x.Durable)
	x.Exclusive = f.flag("exclusive", d.prefix == toExchange || (d.prefix == toQueue && !x.Durable))
	var arguments message.Table
	for _, h := range f.headers {
		switch h.name {
		case "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-max-age", "x-queue-type", "x-message-group-key":
			arguments = append(arguments, message.Field{Key: h.name, Value: strings.TrimSpace(h.value)})
		case "x-expires", "x-max-length", "x-max-length-bytes", "x-max-priority", "x-message-ttl",
			"x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes", "x-message-group-in-flight":
			arguments = append(arguments, message.Field{Key: h.name, Value: f.number(h.name, 0, math.MaxInt64)})
		}
	}
	x.Arguments = message.AppendTable(nil, arguments)
	return x
}

// declaredQueue is a connection's declaration of the queue of a /queue destination.
type declaredQueue struct {
	command  entry.QueueDeclare
	left     bool      // a subscription to the queue has ended since, which may have deleted the queue
	returned uint64    // shared.returned at the declaration
	seen     time.Time // when the queue was last declared or found
}

// queueRecheck is how long a SEND takes a declared queue to exist.
const queueRecheck = time.Second

// stillExists reports whether a SEND can skip the declaration of a queue. Without the lookup, a sender that asks for no
// receipts would lose its first message after the queue's end, however much later.
func (r *receiver) stillExists(q *declaredQueue) bool {
	if q == nil || q.left || q.returned != r.returned.Load() {
		return false
	}
	if time.Since(q.seen) < queueRecheck {
		return true
	}
	q.seen = time.Now()
	_, found := r.look.Queue(r.vhost, q.command.Name)
	return found
}

// ensureQueue declares the queue of a /queue destination at the connection's first use, so that
// later frames need not repeat its arguments. It declares the queue again for each subscription, and
// whenever the queue may be gone. It fails if any header has been found invalid.
func (r *receiver) ensureQueue(f *frame, d destination, channel uint16) *fault {
	earlier, returned := r.declared[d.key], r.returned.Load()
	if d.prefix != toQueue || (f.command == "SEND" && r.stillExists(earlier)) {
		return f.invalid
	}
	if session.CleanName(d.key) != d.key { // the declare would drop them, and the message would miss its queue
		return skipped(titleInvalidDestination, "the queue name %.100q must not contain line breaks", d.key)
	}
	var x entry.QueueDeclare
	if earlier == nil || (earlier.left && earlier.command.AutoDelete && describesQueue(f, d)) {
		x = *declaration(f, d, strings.Clone(d.key))
	} else {
		x = earlier.command
	}
	if f.invalid != nil {
		return f.invalid
	}
	delete(r.declared, d.key)
	if len(r.declared) < declaredKept && len(x.Arguments) <= declaredBytesKept {
		r.declared[x.Name] = &declaredQueue{command: x, returned: returned, seen: time.Now()}
	}
	x.Channel = channel
	x.NoWait = true
	x.Passive = isDefault(&x) && r.hasMessageGroups(x.Name)
	r.session.Do(&x)
	return nil
}

// hasMessageGroups reports whether a queue is known to have message groups. No policy can supply their
// arguments, so a client that names none could otherwise not use the queue's /queue destination.
func (r *receiver) hasMessageGroups(queue string) bool {
	q, _ := r.look.Queue(r.vhost, queue)
	return q.Groups != nil
}

// describesQueue reports whether a frame is a SUBSCRIBE that asks for other than the default queue.
func describesQueue(f *frame, d destination) bool {
	return f.command == "SUBSCRIBE" && !isDefault(declaration(f, d, d.key))
}

// isDefault reports whether a declaration is that of a frame without headers for its queue.
func isDefault(x *entry.QueueDeclare) bool {
	return x.Durable && !x.AutoDelete && !x.Exclusive && len(x.Arguments) == 0
}

const subscriptionPrefix = "stomp-subscription-"

// durableQueue returns the name that RabbitMQ gives the queue of a durable subscription, so that a
// subscriber finds its migrated messages. It is a digest of the pair in Erlang's term format.
func durableQueue(key, id string) string {
	const versionTag, tupleTag, emptyTag, stringTag = 131, 104, 106, 107
	term := []byte{versionTag, tupleTag, 2}
	for _, text := range []string{key, id} {
		if text == "" {
			term = append(term, emptyTag)
			continue
		}
		term = binary.BigEndian.AppendUint16(append(term, stringTag), uint16(len(text)))
		term = append(term, text...)
	}
	sum := md5.Sum(term)
	return subscriptionPrefix + base64.RawURLEncoding.EncodeToString(sum[:])
}
