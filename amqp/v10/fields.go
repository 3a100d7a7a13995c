package v10

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Each field of an attach and of our terminus is honoured or refused. Only hints that change no
// result are ignored, and our attach leaves them out. docs/amqp-reference.md has the table.

// Capabilities of a terminus that have an effect.
const (
	capabilityTopic          amqp10.Symbol = "topic"
	capabilityTemporaryTopic amqp10.Symbol = "temporary-topic"
	capabilityVolatile       amqp10.Symbol = "rabbitmq:volatile-queue"
)

var (
	knownCapabilities = []amqp10.Symbol{"queue", "temporary-queue", capabilityTopic, capabilityTemporaryTopic, capabilityVolatile}
	knownOutcomes     = []amqp10.Symbol{"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list"}
	expiryPolicies    = []amqp10.Symbol{"link-detach", "session-end", "connection-close", "never"}
	// consumerProperties are link properties, and the consumer arguments that mean the same.
	consumerProperties = map[string]string{"rabbitmq:priority": "x-priority", "rabbitmq:consumer-timeout": timeoutArgument}
)

// These link properties are also consumer arguments.
const (
	timeoutActionProperty = "x-consumer-timeout-action"
	positionProperty      = "x-stream-consumer-name"
)

// readAttach validates an attach frame's settle modes, maximum message size and properties, and
// stores them in the link.
func (l *inLink) readAttach(x *wire.Attach) *fault {
	if x.SenderSettleMode > modeMixed || x.ReceiverSettleMode > modeSecond {
		return refuse(invalidField, "snd-settle-mode %d with rcv-settle-mode %d: the modes are 0 to 2 and 0 to 1",
			x.SenderSettleMode, x.ReceiverSettleMode)
	}
	if l.publisher {
		l.second = x.ReceiverSettleMode == modeSecond
		return nil
	}
	if l.presettled = x.SenderSettleMode == modeSettled; x.MaxMessageSize < sizeUnlimited {
		l.sizeMax = int(x.MaxMessageSize)
	}
	for _, p := range x.Properties {
		key, _ := amqp10.Text(p.Key)
		if text, ok := amqp10.Text(p.Value); (ok && key == timeoutActionProperty) || key == positionProperty {
			l.asks = append(l.asks, message.Field{Key: key, Value: text})
		}
		if consumerProperties[key] == "" || p.Value == nil {
			continue
		}
		n, ok := message.Integer(p.Value)
		if unsigned, is := p.Value.(uint64); !ok || (is && unsigned > math.MaxInt64) {
			return refuse(invalidField, "the link property %s must be an integer", key)
		}
		l.asks = append(l.asks, message.Field{Key: consumerProperties[key], Value: n})
	}
	return nil
}

// node is the fields that a source and a target have in common.
type node struct {
	address      *[]byte
	durable      uint32
	policy       *amqp10.Symbol
	timeout      *uint32
	dynamic      bool
	properties   []byte
	capabilities *[]amqp10.Symbol
}

func sourceNode(x *wire.Source) node {
	return node{&x.Address, x.Durable, &x.ExpiryPolicy, &x.Timeout, x.Dynamic, x.DynamicNodeProperties, &x.Capabilities}
}

func targetNode(x *wire.Target) node {
	return node{&x.Address, x.Durable, &x.ExpiryPolicy, &x.Timeout, x.Dynamic, x.DynamicNodeProperties, &x.Capabilities}
}

func (n node) has(capability amqp10.Symbol) bool { return slices.Contains(*n.capabilities, capability) }

// check refuses an invalid or unsupported terminus, and removes the capabilities that have no
// effect.
func (n node) check(address string) *fault {
	switch {
	case n.durable > 2:
		return refuse(invalidField, "durable is %d: it must be 0, 1 or 2", n.durable)
	case !slices.Contains(expiryPolicies, *n.policy):
		return refuse(invalidField, "expiry-policy %.64q: it must be one of %v", *n.policy, expiryPolicies)
	case n.has("shared") || n.has("global"):
		return refuse(notImplemented, "shared subscriptions are not implemented: bind a queue to the topic and receive from the queue")
	case n.dynamic && address != "":
		return refuse(invalidField, "a dynamic terminus has an address: leave out one of the two")
	case n.dynamic && (*n.timeout > 0 || *n.policy == "never"):
		return refuse(notImplemented,
			"a dynamic node ends with its link, so it has neither a timeout nor the expiry-policy never: use a named queue")
	}
	*n.capabilities = slices.DeleteFunc(*n.capabilities, func(c amqp10.Symbol) bool { return !slices.Contains(knownCapabilities, c) })
	return n.checkProperties()
}

// checkProperties refuses dynamic-node-properties that the broker's temporary queues and topics do
// not satisfy.
func (n node) checkProperties() *fault {
	if n.properties == nil {
		return nil
	}
	value, err := amqp10.Parse(n.properties)
	properties, isMap := value.(amqp10.Map)
	if err != nil || !isMap || (len(properties) > 0 && !n.dynamic) {
		return refuse(invalidField, "dynamic-node-properties must be a map, and are only for a dynamic terminus")
	}
	for _, p := range properties {
		key, _ := amqp10.Text(p.Key)
		policy, _ := p.Value.(amqp10.Described)
		mode, _ := amqp10.Text(p.Value)
		switch {
		case key == "lifetime-policy" && describedAs(policy, "amqp:delete-on-close:list", 0x2b):
		case key == "supported-dist-modes" && (mode == "move" || mode == "copy") && (mode == "copy") == n.has(capabilityTemporaryTopic):
		default:
			return refuse(notImplemented, "the dynamic node property %.64q is not implemented with this value: a dynamic node is a queue or a temporary-topic, and is deleted when its link ends", key)
		}
	}
	return nil
}

func describedAs(x amqp10.Described, name amqp10.Symbol, code uint64) bool {
	symbol, _ := x.Descriptor.(amqp10.Symbol)
	number, _ := x.Descriptor.(uint64)
	return symbol == name || number == code
}

// expire decides how long the terminus outlives its link, and sets that in the broker's attach.
func (l *inLink) expire(n node) {
	switch l.keeps = l.outlives(*n.timeout, *n.policy); {
	case l.at.subscription:
		*n.policy, *n.timeout = "never", 0
	case l.keeps == 0:
		*n.policy, *n.timeout = "link-detach", 0
	}
}

// distribute validates a source's distribution-mode, and sets the effective mode for the broker's
// attach.
func (r *receiver) distribute(l *inLink, source *wire.Source, stream bool) *fault {
	switch mode := source.DistributionMode; {
	case mode != "" && mode != "move" && mode != "copy":
		return refuse(notImplemented, "distribution-mode %.64q is not implemented: use move or copy", mode)
	case stream && mode == "move":
		return refuse(notImplemented, "a stream keeps the messages that are read: use distribution-mode copy, or none")
	case stream:
		source.DistributionMode = "copy"
	case mode == "":
		source.DistributionMode = "move"
	case mode == "copy" && l.at.exchange == "" && !l.at.management: // a subscriber's queue holds copies already
		l.browses = true
		l.presettled = l.mode != modeUnsettled
		if len(l.asks) > 0 {
			return refuse(notImplemented,
				"a browser takes no message, so it has neither a priority nor a consumer timeout: leave out these link properties")
		}
	}
	return nil
}

// readSource applies a receiving link's source, and rewrites it to the effective values.
func (r *receiver) readSource(l *inLink, source *wire.Source) *fault {
	n := sourceNode(source)
	if f := r.find(l, n, sourceOf); f != nil {
		return f
	}
	at := &l.at
	subscriber := at.own && at.exchange != "" && !source.Dynamic
	switch durable := source.Durable > 0 || source.ExpiryPolicy == "never"; {
	case at.exchange == "" && (n.has(capabilityTopic) || n.has(capabilityTemporaryTopic)):
		return refuse(invalidField, "the source has a topic's capability and a queue's address: subscribe to /topic/KEY or /exchange/NAME/KEY, or ask for a queue")
	case subscriber && durable && at.temporary:
		return refuse(notImplemented, "a temporary topic has no durable subscriptions: subscribe without durability")
	case subscriber && durable:
		at.own = false
		at.subscription = true
		at.queue, _ = r.subscriptionQueue(l)
	case subscriber && source.Timeout > 0:
		return refuse(notImplemented,
			"a subscription has no timeout: it ends with its link, or with the expiry-policy never when its link is closed")
	}
	q, _ := r.look.Queue(r.vhost, at.queue)
	f := r.distribute(l, source, q.Stream != nil)
	if f == nil {
		f = r.filter(l, source)
	}
	if f == nil {
		f = l.readOutcomes(source)
	}
	risksLoss := r.remote || (l.sizeMax > 0 && !endpoint.ReturnsUnsent(r.session.Session))
	l.acknowledges = l.presettled && risksLoss && !at.management && !l.browses && q.Stream == nil
	if l.acknowledges {
		l.liftTimeout()
	}
	if l.acknowledges && l.sizeMax == 0 { // a direct connection would consume without acknowledgements
		l.asks = append(l.asks, message.Field{Key: core.ArgumentPresettled, Value: int64(1)})
	}
	l.expire(n)
	return f
}

// readOutcomes refuses a link whose source lists an unsupported outcome. It stores the source's
// default-outcome, which applies to deliveries for which the client gives none.
func (l *inLink) readOutcomes(source *wire.Source) *fault {
	for _, o := range source.Outcomes {
		if !slices.Contains(knownOutcomes, o) {
			return refuse(notImplemented, "the outcome %.64q is not implemented: the outcomes are %v", o, knownOutcomes)
		}
	}
	source.Outcomes = knownOutcomes
	how, terminal, f := outcomeOf(source.DefaultOutcome)
	if f == nil && !terminal && source.DefaultOutcome != nil {
		return refuse(invalidField, "default-outcome is not an outcome: use accepted, rejected, released or modified")
	}
	if terminal && how != releasedOutcome {
		l.session.defaults[l.channel] = how
	}
	return f
}

// readCoordinator refuses the kinds of transaction that we do not have.
func readCoordinator(target []byte, answer *wire.Attach) *fault {
	var x wire.Coordinator
	if err := wire.Decode(target, &x); err != nil {
		return malformed(err)
	}
	offered := []amqp10.Symbol{"amqp:local-transactions", "amqp:multi-txns-per-ssn", "amqp:multi-ssns-per-txn"}
	answer.Target = wire.Append(nil, &wire.Coordinator{Capabilities: offered})
	if slices.Contains(x.Capabilities, "amqp:distributed-transactions") && !slices.Contains(x.Capabilities, offered[0]) {
		return refuse(notImplemented, "distributed transactions are not implemented: use amqp:local-transactions")
	}
	return nil
}
