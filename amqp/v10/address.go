package v10

import (
	"net/url"
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// place is what an address names.
type place struct {
	exchange, key string
	selector      string // of the binding to the exchange
	queue         string // that has to be there
	declare       bool   // or is made
	own           bool   // it is made for the link, and goes with it; bound to the exchange where there is one
	subscription  bool   // it is made for the client, and outlives the link until that is closed
	looked        bool   // the client only asks whether it is there
	bySubject     bool   // each message's subject is its key
	topic         bool   // of JMS: a message that nobody has subscribed to is accepted
	temporary     bool   // key names a temporary topic
	noLocal       bool   // the subscriber skips its own messages
	byTo          bool   // each message says itself where it goes: the anonymous terminus
	management    bool   // the broker itself
	coordinator   bool   // of transactions
}

// managementAddress is the node that requests go to, and their responses come from.
const managementAddress = "/management"

// ownQueue is a queue for a link alone, bound to an exchange if that is not "".
func ownQueue(exchange, key string) place {
	name := "amq.gen-" + endpoint.RandomName()
	if exchange == "" {
		key = name
	}
	return place{exchange: exchange, key: key, queue: name, own: true}
}

// targetOf reads the address of a target: of RabbitMQ's version 2 (/exchanges/E/KEY, /queues/Q), of
// its version 1 (/exchange/E/KEY, /topic/KEY, /queue/Q, /amq/queue/Q), or a queue's bare name.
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

// sourceOf reads the address of a source: a queue's. An exchange's, of version 1, is that of a
// queue of the link's own that is bound to it.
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

// split answers the first segment of a path and the rest, and "" for what is none.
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

// unescape undoes percent-encoding; what is none stays as it is.
func unescape(s string) string {
	if out, err := url.PathUnescape(s); err == nil {
		return out
	}
	return s
}

// textOf is the text of an encoded address, "" for null.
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
