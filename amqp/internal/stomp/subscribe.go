package stomp

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// subscriptionsMax limits the subscriptions of a connection, including its temporary queues.
const subscriptionsMax = 10_000

// The prefixes of consumer tags, for subscriptions with and without an id.
const (
	tagByID          = "T_"
	tagByDestination = "Q_"
)

// ackMode is the index of the header ack in ackModes.
type ackMode int

const (
	ackAuto ackMode = iota
	ackCumulative
)

var ackModes = []string{"auto", "client", "client-individual"}

// subscription is a consumer on the main channel.
type subscription struct {
	tag         string
	mode        ackMode
	prefix, key string // of its destination
	unsettled   unsettled
	cancelled   atomic.Bool // the state machine has ended the consumer, and no delivery follows
	reserved    int         // acknowledgements in open transactions; belongs to the reading goroutine
}

// subscription returns the active subscription with a consumer tag, or nil.
func (r *receiver) subscription(tag string) *subscription {
	sub := r.subscriptions[tag]
	if sub != nil && sub.cancelled.Load() {
		r.forget(sub)
		return nil
	}
	return sub
}

// forget removes a subscription. Its queue may be gone, so the next use declares that again.
func (r *receiver) forget(sub *subscription) {
	if r.subscriptions[sub.tag] != sub {
		return
	}
	delete(r.subscriptions, sub.tag)
	switch q := r.declared[sub.key]; {
	case q == nil || (sub.prefix != toQueue && sub.prefix != toExisting):
	case sub.cancelled.Load(): // the broker has deleted the queue, so the next frame describes a new one
		delete(r.declared, sub.key)
	default:
		q.left = true
	}
}

func (r *receiver) checkSubscriptions() *fault {
	if len(r.subscriptions) < subscriptionsMax {
		return nil
	}
	return refusal(core.CodeNotAllowed, "a connection may have at most %d subscriptions and temporary queues", subscriptionsMax)
}

// tagOf returns the consumer tag for a SUBSCRIBE or UNSUBSCRIBE.
func tagOf(f *frame) (string, *fault) {
	id, hasID := f.lookup("id")
	switch isDurable := durable(f, false); {
	case prefixOf(id) == toTemp:
		return "", skipped("Invalid id", "ids that begin with %s are reserved for replies", toTemp)
	case hasID:
		f.bound("id", idBytesMax-len(tagByID))
		return tagByID + id, f.invalid
	case isDurable:
		return "", skipped("Missing Header", "a durable subscription needs the header 'id'")
	case !f.has("destination"):
		return "", missing("Missing destination or id", f, "id")
	}
	return tagByDestination + f.text("destination", ""), f.invalid
}

func (r *receiver) subscribe(f *frame) *fault {
	d, err := r.destinationOf(f)
	if err != nil {
		return err
	}
	tag, err := tagOf(f)
	if err := cmp.Or(err, r.checkSubscriptions()); err != nil {
		return err
	}
	if r.subscription(tag) != nil {
		return fatal("Duplicated subscription identifier", "the subscription %.100q exists: choose another id", tag[len(tagByID):])
	}
	mode := ackMode(slices.Index(ackModes, f.text("ack", "auto")))
	if mode < 0 {
		f.reject("ack", "one of "+strings.Join(ackModes, ", "))
	}
	var prefetch int64
	if f.has("prefetch-count") {
		prefetch = f.number("prefetch-count", 0, math.MaxUint32)
	}
	arguments := consumerArguments(f)
	queue, err := r.source(f, d, tag)
	if err != nil {
		return err
	}
	if f.has("prefetch-count") {
		r.session.Prefetch(uint64(prefetch))
		r.session.Do(&entry.Qos{Ref: onMain, Prefetch: uint32(prefetch)})
	}
	r.consume(&subscription{tag: tag, mode: mode, prefix: d.prefix, key: strings.Clone(d.key)}, queue, arguments, receiptOf(f))
	return nil
}

// source declares and binds the queue of a subscription as far as necessary, and returns its name.
// It fails if any header has been found invalid.
func (r *receiver) source(f *frame, d destination, tag string) (queue string, err *fault) {
	if !d.binds() {
		return d.key, r.ensureQueue(f, d, mainChannel)
	}
	queue = subscriptionPrefix + r.sessionName(tag, d.exchange, d.key)
	if durable(f, false) {
		queue = durableQueue(d.key, f.text("id", ""))
	}
	x := declaration(f, d, f.text("x-queue-name", queue))
	if f.invalid != nil {
		return "", f.invalid
	}
	bind := &entry.QueueBind{Binding: entry.Binding{Ref: onMain, Destination: x.Name, Source: d.exchange, Key: d.key}}
	if why := session.Validate(bind); why != nil { // before the queue exists
		return "", refusal(why.Code, "%s", why.Text)
	}
	r.session.Do(x)
	r.session.Do(bind)
	return x.Name, nil
}

// discardQueue deletes a queue that was created for a subscription which was then refused. The
// queue has never had a consumer, so it would not delete itself.
func (r *receiver) discardQueue(name string) {
	r.session.Do(&entry.ChannelClose{Ref: onMain})
	r.session.Do(&entry.ChannelOpen{Ref: onMain})
	r.session.Do(&entry.QueueDelete{Ref: onMain, Name: name, IfUnused: true, NoWait: true})
}

// consume starts a subscription's consumer. done precedes its first message.
func (r *receiver) consume(sub *subscription, queue string, arguments []byte, done output) {
	r.subscriptions[sub.tag] = sub
	r.replies.expect(applied, outputFunc(func(s *sender) { s.subscriptions[sub.tag] = sub }), done)
	r.session.Do(&entry.Consume{Ref: onMain, Queue: queue, Tag: sub.tag, NoAck: sub.mode == ackAuto, Arguments: arguments})
}

// consumerArguments converts the headers of a SUBSCRIBE. It sets f.invalid if one is invalid.
func consumerArguments(f *frame) []byte {
	var arguments message.Table
	for _, h := range f.headers {
		var value any
		switch h.name {
		case "x-priority":
			value = f.number(h.name, math.MinInt32, math.MaxInt32)
		case "x-consumer-timeout-action", "x-stream-consumer-name", "x-stream-automatic-offset-tracking":
			value = h.value
		case "x-stream-offset":
			value = streamOffset(h.value)
		case "x-stream-match-unfiltered":
			value = f.flag(h.name, false)
		case "x-stream-filter":
			var filters []any
			for filter := range strings.FieldsFuncSeq(h.value, func(c rune) bool { return c == ',' }) {
				filters = append(filters, filter)
			}
			value = filters
		case "selector":
			if h.value != "" {
				f.reject(h.name, "absent: subscribe to a queue that is bound with the argument x-selector")
			}
		}
		if value != nil {
			arguments = append(arguments, message.Field{Key: h.name, Value: value})
		}
	}
	return message.AppendTable(nil, arguments)
}

// streamOffset converts "offset=N" and "timestamp=SECONDS". The state machine checks other texts.
func streamOffset(text string) any {
	kind, digits, _ := strings.Cut(text, "=")
	switch n, err := strconv.ParseInt(digits, 10, 64); {
	case err == nil && kind == "offset":
		return n
	case err == nil && kind == "timestamp" && n >= 0:
		return message.Timestamp(n)
	}
	return text
}

func (r *receiver) unsubscribe(f *frame) *fault {
	tag, err := tagOf(f)
	if err != nil {
		return err
	}
	sub := r.subscription(tag)
	if sub == nil {
		return skipped("No subscription found", "this connection has no subscription %.100q", tag[len(tagByID):])
	}
	r.forget(sub)
	r.replies.expect(applied, outputFunc(func(s *sender) { s.endSubscription(sub) }))
	r.conn.Readers().Cancel(onMain.Channel, tag, r.session)
	r.session.Do(&entry.Cancel{Ref: onMain, Tag: tag})
	if sub.prefix == toTopic && durable(f, false) {
		r.session.Do(&entry.QueueDelete{Ref: onMain, Name: f.text("x-queue-name", durableQueue(sub.key, f.text("id", "")))})
	}
	r.inOrder(receiptOf(f))
	return nil
}
