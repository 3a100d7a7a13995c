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
// (/exchange/E/KEY, /topic/KEY, /queue/Q, /amq/queue/Q), or a bare queue name.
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
		exchange, key, keyed := strings.Cut(rest, "/")
		return place{exchange: unescape(exchange), key: unescape(key), bySubject: !keyed}, nil
	case "topic":
		return place{exchange: "amq.topic", key: unescape(rest)}, nil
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
		return ownQueue(unescape(exchange), unescape(key)), nil
	case "topic":
		return ownQueue("amq.topic", unescape(rest)), nil
	case temporaryTopics:
		p := ownQueue(temporaryExchange, rest)
		p.temporary = true
		return p, nil
	case "exchanges":
		return place{}, refuse(notImplemented, "address %q names no queue: bind one to the exchange and receive from /queues/NAME", address)
	}
	return queueAt(address, kind, rest)
}

func queueAt(address, kind, rest string) (place, *fault) {
	p := place{queue: unescape(rest)}
	switch kind {
	case "queues":
	case "queue":
		p.declare = true
	case "amq":
		name, ok := strings.CutPrefix(rest, "queue/")
		if !ok {
			return p, refuse(invalidField, "address %q is not valid: use /queues/NAME or /exchanges/NAME/KEY", address)
		}
		p.queue = unescape(name)
	case "":
		p.queue = address
		p.declare = true
	default:
		return p, refuse(invalidField, "address %q is not valid: use /queues/NAME or /exchanges/NAME/KEY", address)
	}
	if p.queue == "" {
		return p, refuse(invalidField, "address %q names no queue", address)
	}
	return p, nil
}

// split returns the first segment of a path and the rest. kind is "" if the address does not begin
// with a slash.
func split(address string) (kind, rest string) {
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
