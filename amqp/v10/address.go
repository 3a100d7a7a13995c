package v10

import (
	"net/url"
	"strings"

	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// place is a parsed link address: a queue, an exchange, or a special destination such as
// /management.
type place struct {
	exchange, key string
	selector      string // selector of the binding to the exchange
	queue         string // name of a queue that must exist
	declare       bool   // create the queue if it is missing
	irregular     bool   // RabbitMQ refuses the address, so it is valid only as the name of an existing queue
	own           bool   // the queue is created and deleted with the link, and bound to exchange if that is set
	subscription  bool   // the queue is a durable subscription, deleted only when the client closes the link
	lookupOnly    bool   // the client only looks the subscription up, and does not consume
	bySubject     bool   // each message's subject is its routing key
	topic         bool   // a JMS topic, which accepts a message without subscribers
	temporary     bool   // key names a temporary topic
	noLocal       bool   // the subscriber skips its own messages
	byTo          bool   // the anonymous terminus: each message's `to` field is its address
	management    bool   // the /management node
	coordinator   bool   // the transaction coordinator
}

// managementAddress is the link address to which clients send management requests, and from which
// they receive the responses.
const managementAddress = "/management"

// The schemes with which clients of other brokers, such as Dapr, name a topic or a queue. No escapes follow them.
const (
	schemeTopic = "topic://"
	schemeQueue = "queue://"
)

const addressForms = "use /queues/NAME, /exchanges/NAME/KEY, queue://NAME or topic://KEY"

// ownQueue returns a parsed link address that names a new queue for the use of one link. If exchange is not empty, the
// queue is to be bound to it with key.
func ownQueue(exchange, key string) place { return place{exchange: exchange, key: key, own: true} }

// nameQueue gives a link's own queue its name.
func (at *place) nameQueue(generated string) {
	at.queue = frontend.GeneratedPrefix + generated
	if at.exchange == "" {
		at.key = at.queue
	}
}

// targetOf parses a target address: RabbitMQ's format 2 (/exchanges/E/KEY, /queues/Q), its format 1
// (/exchange/E/KEY, /topic/KEY, /queue/Q, /amq/queue/Q), a name with a scheme, or a bare queue name.
func targetOf(address string) (place, *fault) {
	kind, rest := split(address)
	switch kind {
	case "management":
		return place{management: true}, nil
	case "exchanges":
		exchange, key, _ := strings.Cut(rest, "/")
		p := place{exchange: unescape(exchange), key: unescape(key)}
		if p.exchange == "" {
			return p, refuse(invalidField, "address %q names no exchange; use /queues/NAME instead of the default exchange", address)
		}
		return p, nil
	case "exchange":
		exchange, key, _ := strings.Cut(rest, "/")
		return place{exchange: unescapeSlashes(exchange), key: unescapeSlashes(key), bySubject: key == ""}, nil
	case "topic":
		return place{exchange: "amq.topic", key: unescapeSlashes(rest)}, nil
	case schemeTopic:
		return place{exchange: "amq.topic", key: rest, topic: true}, nil
	case temporaryTopics:
		return temporaryTopic(rest), nil
	}
	p, f := queueAt(address, kind, rest)
	p.key = p.queue
	return p, f
}

// sourceOf parses a source address. For an exchange in RabbitMQ's format 1, the link gets its own
// queue that is bound to the exchange.
func sourceOf(address string) (place, *fault) {
	kind, rest := split(address)
	switch kind {
	case "management":
		return place{management: true}, nil
	case "exchange":
		exchange, key, _ := strings.Cut(rest, "/")
		if exchange == "" {
			return place{}, refuse(invalidField, "address %q names no exchange: %s", address, addressForms)
		}
		return ownQueue(unescapeSlashes(exchange), unescapeSlashes(key)), nil
	case "topic":
		return ownQueue("amq.topic", unescapeSlashes(rest)), nil
	case schemeTopic:
		return ownQueue("amq.topic", rest), nil
	case temporaryTopics:
		p := ownQueue(temporaryExchange, rest)
		p.temporary = true
		return p, nil
	case "exchanges":
		return place{}, refuse(notImplemented, "address %q names no queue: bind one to the exchange and receive from /queues/NAME", address)
	}
	return queueAt(address, kind, rest)
}

func queueAt(address, kind, rest string) (p place, f *fault) {
	switch existing, isExisting := strings.CutPrefix(rest, "queue/"); {
	case kind == "queues":
		p.queue = unescape(rest)
	case kind == schemeQueue:
		p = place{queue: rest, declare: true}
	case kind == "amq" && isExisting:
		p.queue = unescapeSlashes(existing)
	case kind == "queue", kind == "":
		// With a slash, the client means a topic, a subscription or another broker. A new queue would take its messages.
		irregular := strings.Contains(rest, "/")
		p = place{queue: unescapeSlashes(rest), declare: !irregular, irregular: irregular}
	default:
		return p, refuse(invalidField, "address %q is not valid: %s", address, addressForms)
	}
	if p.queue == "" {
		return p, refuse(invalidField, "address %q names no queue", address)
	}
	return p, nil
}

// resolve parses an address with targetOf or sourceOf, and refuses an irregular one that names no queue.
func (r *receiver) resolve(address string, read func(string) (place, *fault)) (place, *fault) {
	at, f := read(address)
	if f == nil && at.irregular {
		if _, exists := r.look.Queue(r.vhost, at.queue); !exists {
			f = refuse(invalidField, "address %.255q is not valid, and no queue has that name: %s", address, addressForms)
		}
	}
	return at, f
}

// split returns an address's scheme or the first segment of its path, and the rest. kind is "" for a bare name.
func split(address string) (kind, rest string) {
	for _, scheme := range [...]string{schemeTopic, schemeQueue} {
		if name, ok := strings.CutPrefix(address, scheme); ok {
			return scheme, name
		}
	}
	path, isPath := strings.CutPrefix(address, "/")
	if !isPath {
		return "", address
	}
	kind, rest, _ = strings.Cut(path, "/")
	if kind == "" {
		kind = "/"
	}
	return kind, rest
}

// unescape decodes percent-encoding. It returns s unchanged if the encoding is invalid.
func unescape(s string) string {
	if out, err := url.PathUnescape(s); err == nil {
		return out
	}
	return s
}

// unescapeSlashes decodes the only escape of RabbitMQ's format 1.
func unescapeSlashes(s string) string { return strings.ReplaceAll(s, "%2F", "/") }

// textOf returns the text of an encoded address, "" for null.
func textOf(b []byte) (string, *fault) {
	if b == nil {
		return "", nil
	}
	value, err := amqp10.Parse(b)
	if err != nil {
		return "", malformed(err)
	}
	text, ok := amqp10.Text(value)
	if !ok {
		return "", refuse(invalidField, "an address must be a string")
	}
	return text, nil
}
