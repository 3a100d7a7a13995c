package mqtt

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core/entry"
)

// The state machine keeps a client's own message out of a queue if only No Local subscriptions
// lead there. If another subscription matches too, or if the message is a will, the sender must
// recognize it. Such messages therefore name their publisher.

// annotationPublisher is the delivery annotation with the publisher's client id.
const annotationPublisher = "x-mqtt-publisher"

// noteNoLocal makes the client's further messages name their publisher, if a subscription needs
// that. The subscriptions of a bridge do not, because all of them have No Local.
func (r *receiver) noteNoLocal(x *entry.Subscription) {
	if x.NoLocal && !r.bridge {
		r.encoder.publisher = r.clientID
	}
}

// willPublisher returns the publisher that a will names, or "". Only some clients can have No Local.
func (r *receiver) willPublisher() string {
	if r.version < wire.V5 && !r.bridge {
		return ""
	}
	return r.clientID
}

// applyNoLocal removes the No Local subscriptions from those that match the client's own message,
// and reports whether the client still gets the message.
func (s *sender) applyNoLocal(o *outgoing) (wanted bool) {
	if o.publisher != s.clientID || len(o.matched) == 0 {
		return true
	}
	o.matched = slices.DeleteFunc(o.matched, func(x *entry.Subscription) bool { return x.NoLocal })
	return len(o.matched) > 0
}
