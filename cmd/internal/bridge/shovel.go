package bridge

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core/message"
)

// ComponentShovel is the component name under which vhost parameters store shovels.
const ComponentShovel = "shovel"

// checks maps each kind of bridge parameter, by its component name, to the function that validates
// it.
var checks = map[string]func(name string, value []byte) error{
	ComponentShovel: func(name string, value []byte) error {
		_, err := readShovel(name, value)
		return err
	},
	ComponentUpstream: func(name string, value []byte) error {
		_, err := readUpstream(name, value)
		return err
	},
	ComponentUpstreamSet: checkSet,
}

// Known reports whether a component's parameters configure bridges.
func Known(component string) bool { return checks[component] != nil }

// Check validates a parameter and returns all its errors. The component must be Known.
func Check(component, name string, value []byte) error { return checks[component](name, value) }

// NeedsOwner reports whether a valid bridge definition uses the permissions of the user who created
// it. That is false only for a shovel whose URIs for this cluster all name a user.
func NeedsOwner(component, name string, value []byte) bool {
	if component != ComponentShovel {
		return true
	}
	s, err := readShovel(name, value)
	return err != nil || slices.ContainsFunc(slices.Concat(s.source.places, s.destination.places), func(p place) bool {
		return p.here() && p.user == nil
	})
}

const (
	prefetchDefault = 1000
	// prefetchMax is the largest prefetch. It also replaces 0, which means unlimited in RabbitMQ,
	// because a destination can deduplicate only about 20,000 resent messages.
	prefetchMax    = 10_000
	reconnectDelay = 5 * time.Second
)

// The ack modes, which decide when a message is settled at the source.
const (
	onConfirm = "on-confirm"
	onPublish = "on-publish"
	noAck     = "no-ack"
)

// The protocols of a shovel's ends. RabbitMQ uses "local" for an end in its own cluster; here any
// URI without a host is such an end.
const (
	amqp091 = "amqp091"
	amqp10  = "amqp10"
	local   = "local"
)

// The special values of delete-after, which is otherwise a message count.
const (
	never       = -1
	queueLength = -2
)

// shovel is a parsed shovel definition.
type shovel struct {
	source      terminus
	destination terminus
	ackMode     string
	delay       time.Duration // the reconnect delay; 0 disables reconnecting
	deleteAfter int           // a message count, or one of the constants never and queueLength
	lifetime    time.Duration // the shovel deletes itself after this time; 0 for never
	prefetch    int
	forwarded   bool // add headers that name the shovel
	stamped     bool // add a header with the time of forwarding
	quarantine  bool // see KeyQuarantine
	properties  map[string]any
}

// terminus is the configuration of a source or a destination.
type terminus struct {
	protocol      string
	places        []place
	queue         string
	queueArgs     amqp.Table
	consumerArgs  amqp.Table
	consumerTag   string
	exchange, key *string // nil keeps each message's own exchange or routing key
	predeclared   bool
	takesDefault  bool                      // the definition leaves predeclared to Options.Predeclared
	unchanged     bool                      // messages go from one queue to another as they are; see unchanged.go
	address       string                    // AMQP 1.0 only
	private       bool                      // the queue is another connection's, and its messages end with it
	copies        bool                      // the messages are a trial's, and keep their user-id
	presettled    bool                      // the source does not await its confirms, so a full queue must not stop the other queues
	listed        func(queue string) Listed // as in TransferOptions; may be nil

	properties, annotations, applicationProperties map[string]any // string values to set on each AMQP 1.0 message
}

// shovelKeys are those that a shovel's definition may have.
var shovelKeys = []string{
	"ack-mode", "reconnect-delay",
	"src-uri", "src-protocol", "src-queue", "src-queue-args", "src-exchange", "src-exchange-key",
	"src-predeclared", "src-address", "src-prefetch-count",
	"prefetch-count", "src-delete-after", "delete-after", "src-consumer-args", "src-consumer-name", "src-delete-after-duration",
	"dest-uri", "dest-protocol", "dest-queue", "dest-queue-args", "dest-exchange", "dest-exchange-key", "dest-predeclared", "dest-address",
	"dest-add-forward-headers", "add-forward-headers", "dest-add-timestamp-header", "add-timestamp-header", "dest-publish-properties",
	"publish-properties", "dest-properties", "dest-application-properties", "dest-message-annotations",
	KeyUnchanged, KeyQuarantine,
}

// readShovel reads a shovel's definition. The error has all that is wrong with it.
func readShovel(name string, value []byte) (*shovel, error) {
	x, err := read(value)
	if err != nil {
		return nil, err
	}
	s := &shovel{
		source:      x.terminus("src", name),
		destination: x.terminus("dest", name),
		ackMode:     x.choice("ack-mode", onConfirm, onPublish, noAck),
		delay:       time.Duration(x.number(int(reconnectDelay/time.Second), "reconnect-delay")) * time.Second,
		deleteAfter: x.deleteAfter(),
		prefetch:    x.prefetch("src-prefetch-count", "prefetch-count"),
		forwarded:   x.flag("dest-add-forward-headers", "add-forward-headers"),
		stamped:     x.flag("dest-add-timestamp-header", "add-timestamp-header"),
	}
	s.properties = x.properties()
	if s.lifetime = time.Duration(x.number(0, "src-delete-after-duration")) * time.Second; s.lifetime == 0 &&
		x.has("src-delete-after-duration") {
		x.fault("src-delete-after-duration should be a positive integer (seconds)")
	}
	src, dest := &s.source, &s.destination
	dest.presettled = s.ackMode != onConfirm
	switch {
	case src.protocol == amqp10:
	case src.queue == "" && src.exchange == nil:
		x.fault("Must specify 'src-exchange' or 'src-queue'")
	case src.queue != "" && src.exchange != nil:
		x.fault("Cannot specify 'src-exchange' and 'src-queue'")
	}
	if dest.protocol != amqp10 && dest.queue != "" && dest.exchange != nil {
		x.fault("Cannot specify 'dest-exchange' and 'dest-queue'")
	}
	switch {
	case s.ackMode == noAck && s.deleteAfter >= 0:
		x.fault("Cannot specify 'no-ack' and numerical 'delete-after'")
	case src.protocol == amqp10 && s.deleteAfter == queueLength:
		x.fault("src-delete-after should be a number greater than or equal to 0 or \"never\": AMQP 1.0 does not report a queue's length")
	}
	s.quarantine = x.flag(KeyQuarantine)
	src.unchanged = x.flag(KeyUnchanged) || s.quarantine
	dest.unchanged = src.unchanged
	if dest.unchanged && (dest.queue == "" || dest.protocol == amqp10 || src.protocol == amqp10) {
		x.fault("%s and %s need dest-queue, and AMQP 0-9-1 at both ends", KeyUnchanged, KeyQuarantine)
	}
	return s, x.err(name, shovelKeys)
}

func (x *definition) terminus(side, name string) terminus {
	e := terminus{
		protocol: x.choice(side+"-protocol", amqp091, amqp10, local), queue: x.text(side + "-queue"),
		queueArgs: x.table(side + "-queue-args"), predeclared: x.flag(side + "-predeclared"), takesDefault: !x.has(side + "-predeclared"),
		exchange: x.optional(side + "-exchange"), key: x.optional(side + "-exchange-key"),
	}
	e.places = x.places(side+"-uri", name, e.protocol)
	for i, p := range e.places {
		if p.vhost == "" && (p.here() || e.protocol != amqp10) {
			e.places[i].vhost = defaultVhost
		}
	}
	if side == "src" {
		e.consumerArgs = x.table("src-consumer-args")
		if e.consumerTag = x.text("src-consumer-name"); len(e.consumerTag) > math.MaxUint8 {
			x.fault("src-consumer-name should have at most %d bytes", math.MaxUint8)
		}
	}
	if e.protocol == amqp10 {
		if e.address = x.text(side + "-address"); !x.has(side + "-address") {
			x.fault("Key %q not found in %s", side+"-address", name)
		}
	}
	for _, p := range e.places {
		if e.protocol == local && !p.here() {
			x.fault("%s-uri names a host, and %s-protocol is \"local\": a URI of this cluster is amqp:///VHOST", side, side)
		}
	}
	if side == "dest" {
		e.annotations, e.applicationProperties = x.texts("dest-message-annotations"), x.texts("dest-application-properties")
		e.properties = x.texts("dest-properties")
		maps.DeleteFunc(e.properties, func(key string, _ any) bool { // RabbitMQ ignores unknown keys
			_, known := properties10[key]
			return !known
		})
	}
	return e
}

func (x *definition) optional(name string) *string {
	if !x.has(name) {
		return nil
	}
	return new(x.text(name))
}

func (x *definition) prefetch(names ...string) int {
	n := x.number(prefetchDefault, names...)
	if n == 0 || n > prefetchMax {
		return prefetchMax
	}
	return n
}

func (x *definition) deleteAfter() int {
	name, v, there := x.value([]string{"src-delete-after", "delete-after"})
	n, isNumber := whole(v)
	switch {
	case !there, v == "never":
		return never
	case v == "queue-length":
		return queueLength
	case !isNumber:
		x.fault("%s should be a number greater than or equal to 0, \"never\" or \"queue-length\", actually was %s", name, shown(v))
	}
	return n
}

// texts reads an object whose values are all text.
func (x *definition) texts(name string) map[string]any {
	object, _ := x.values[name].(map[string]any)
	x.table(name) // records an error if the value is not an object
	for key, v := range object {
		if _, ok := v.(string); !ok {
			x.fault("%s should be binary, actually was %s", key, shown(v))
		}
	}
	return object
}

// properties returns the publish properties that the shovel sets on each message.
func (x *definition) properties() map[string]any {
	name, _, _ := x.value([]string{"dest-publish-properties", "publish-properties"})
	object, _ := x.values[name].(map[string]any)
	x.table(name) // records an error if the value is not an object
	for key, v := range object {
		if set, known := setters[key]; !known {
			x.fault("Unrecognised terms [%q] in %s", key, name)
		} else if err := set(&message.Properties{}, v); err != nil {
			x.fault("%s %v, actually was %s", key, err, shown(v))
		}
	}
	return object
}

// setter gives a message a property.
type setter func(*message.Properties, any) error

func setText(which message.Property, field func(*message.Properties) *string) setter {
	return func(m *message.Properties, v any) error {
		s, ok := v.(string)
		if !ok || len(s) > 255 {
			return errors.New("should be binary of at most 255 bytes")
		}
		if *field(m), m.Set = s, m.Set|which; s == "" {
			m.Set &^= which
		}
		return nil
	}
}

func setNumber(which message.Property, limit int, set func(*message.Properties, int)) setter {
	return func(m *message.Properties, v any) error {
		n, ok := whole(v)
		if !ok || n > limit {
			return fmt.Errorf("should be a number from 0 to %d", limit)
		}
		set(m, n)
		m.Set |= which
		return nil
	}
}

// setters has a setter for each key of publish-properties.
var setters = map[string]setter{
	"content_type":     setText(message.PropContentType, func(m *message.Properties) *string { return &m.ContentType }),
	"content_encoding": setText(message.PropContentEncoding, func(m *message.Properties) *string { return &m.ContentEncoding }),
	"correlation_id":   setText(message.PropCorrelationID, func(m *message.Properties) *string { return &m.CorrelationID }),
	"reply_to":         setText(message.PropReplyTo, func(m *message.Properties) *string { return &m.ReplyTo }),
	"expiration":       setText(message.PropExpiration, func(m *message.Properties) *string { return &m.Expiration }),
	"message_id":       setText(message.PropMessageID, func(m *message.Properties) *string { return &m.MessageID }),
	"type":             setText(message.PropType, func(m *message.Properties) *string { return &m.Type }),
	"user_id":          setText(message.PropUserID, func(m *message.Properties) *string { return &m.UserID }),
	"app_id":           setText(message.PropAppID, func(m *message.Properties) *string { return &m.AppID }),
	"cluster_id":       setText(message.PropClusterID, func(m *message.Properties) *string { return &m.ClusterID }),
	"delivery_mode":    setNumber(message.PropDeliveryMode, 2, func(m *message.Properties, n int) { m.DeliveryMode = uint8(n) }),
	"priority":         setNumber(message.PropPriority, 255, func(m *message.Properties, n int) { m.Priority = uint8(n) }),
	"timestamp": setNumber(message.PropTimestamp, 1<<31-1, func(m *message.Properties, n int) {
		m.Timestamp = message.Timestamp(n)
	}),
}

// circular returns the reason why a shovel would consume its own output, or "" if it would not.
func (s *shovel) circular(vhost string) string {
	same := false
	for _, from := range s.source.places {
		for _, to := range s.destination.places {
			same = same || (from.host == to.host && from.port == to.port && from.vhostOr(vhost) == to.vhostOr(vhost))
		}
	}
	src, dest := &s.source, &s.destination
	if !same || src.protocol == amqp10 || dest.protocol == amqp10 {
		return ""
	}
	switch {
	case dest.queue != "" && dest.queue == src.queue,
		dest.queue == "" && src.queue != "" && dest.exchange != nil && *dest.exchange == "" && (dest.key == nil || *dest.key == src.queue):
		return fmt.Sprintf("the shovel would publish to its own source queue '%s'", src.queue)
	case dest.queue == "" && dest.exchange == nil:
		return "the shovel would publish each message back to its origin: set dest-queue or dest-exchange"
	case dest.queue == "" && src.exchange != nil && *src.exchange == *dest.exchange:
		return fmt.Sprintf("the shovel would publish to its own source exchange '%s'", *src.exchange)
	}
	return ""
}
