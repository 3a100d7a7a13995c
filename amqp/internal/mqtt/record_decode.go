package mqtt

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/topic"
)

// contentTypeSections is the content type of a payload that consists of encoded AMQP 1.0 sections.
const contentTypeSections = "message/vnd.rabbitmq.amqp"

// decode sets the topic, QoS, retain flag and properties from o.record.
func (o *outgoing) decode(exchange string, version wire.Version) {
	r := &o.record
	o.Message = wire.Message{Topic: appendTopic(o.Topic[:0], r.RoutingKey), Properties: o.Properties[:0]}
	o.original = nil
	o.expired = false
	o.publisher = ""
	x, _ := message.ParseHandling(r.Properties) // validated at publish
	if x.DeliveryMode == 2 {
		o.QoS = 1
	}
	var head amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &head) != nil {
		if version == wire.V5 && x.Set != message.PropDeliveryMode {
			o.from091()
		}
		return
	}
	if r.Form == message.FormSections {
		convert.Body(r, o.parts)
		o.parts = nil
	}
	if !o.fromOriginal(&head) {
		o.from10(&head, exchange)
	}
}

// parsed returns the value of a section, or the zero value if the section is missing.
func parsed[T any](section []byte) (value T) {
	if section != nil {
		decoded, _ := amqp10.Parse(section)
		value, _ = decoded.(T)
	}
	return value
}

// fromOriginal restores a message that was published over MQTT, and reports whether it was. The
// annotation is checked again, because an AMQP 1.0 publisher can set it too.
func (o *outgoing) fromOriginal(head *amqp10.Head) bool {
	annotations := parsed[amqp10.Map](head.DeliveryAnnotations)
	publisher, _ := annotations.Get(annotationPublisher)
	o.publisher, _ = publisher.(string)
	value, _ := annotations.Get(topic.Annotation)
	encoded, ok := value.(amqp10.Binary)
	if !ok {
		return false
	}
	in := wire.Reader{Rest: encoded, Version: wire.V5}
	qos := in.Byte()
	retain := in.Byte() != 0
	arrived := int64(in.Uint(8))
	name := in.Text()
	list := in.Properties(wire.OfMessage)
	if in.End() != nil || qos > 2 {
		return false
	}
	o.QoS = qos
	o.Retain = retain
	if wire.IsTopic(name) && topic.RoutingKey(string(name)) == string(o.record.RoutingKey) {
		o.original = name
	}
	for p := range list.All {
		if p.ID == wire.MessageExpiry && !message.HasAny(o.record.Properties, message.PropExpiration) {
			continue // a dead letter has lost its expiry
		}
		if p.ID == wire.MessageExpiry && arrived == 0 && o.expires != 0 { // a will
			arrived = o.expires - int64(p.Number)*1000
		}
		if p.ID == wire.MessageExpiry && arrived != 0 {
			left := int64(p.Number) - max(time.Now().UnixMilli()-arrived, 0)/1000
			o.expired = left <= 0
			p.Number = uint32(max(left, 0))
		}
		o.Properties = o.Properties.With(p)
	}
	return true
}

// from091 converts the properties of a message that was published over AMQP 0-9-1.
func (o *outgoing) from091() {
	x, _ := message.ParseProperties(o.record.Properties)
	headers, _ := message.ParseTable(x.Headers)
	if x.Has(message.PropContentType) {
		o.Properties = o.Properties.WithText(wire.ContentType, x.ContentType)
	}
	correlated := x.Has(message.PropCorrelationID)
	responds := false
	if correlated {
		o.Properties = o.Properties.WithText(wire.CorrelationData, x.CorrelationID)
	}
	for _, f := range headers {
		switch text, isText := f.Value.(string); {
		case isText && f.Key == headerResponseTopic && !responds:
			responds = true
			o.addResponseTopic(text)
		case isText && f.Key == headerCorrelation && !correlated:
			correlated = true
			o.Properties = o.Properties.WithText(wire.CorrelationData, text)
		default:
			o.addUserProperty(f.Key, f.Value)
		}
	}
}

// from10 converts the sections of a message that was published over AMQP 1.0.
func (o *outgoing) from10(head *amqp10.Head, exchange string) {
	var fields [fieldCount]any
	copy(fields[:], parsed[amqp10.List](head.Properties))
	if x, _ := message.ParseProperties(o.record.Properties); x.Type == convert.TypeSections {
		fields[fieldContentType] = contentTypeSections
	}
	if text, ok := amqp10.Text(fields[fieldContentType]); ok {
		o.Properties = o.Properties.WithText(wire.ContentType, text)
	}
	address, _ := fields[fieldReplyTo].(string)
	if escaped, ok := strings.CutPrefix(address, addressPrefix(exchange)); ok {
		key, _ := url.PathUnescape(escaped)
		o.addResponseTopic(key)
	}
	switch id := fields[fieldCorrelation].(type) {
	case amqp10.UUID:
		o.Properties = o.Properties.WithText(wire.CorrelationData, uuid.UUID(id).URN())
	case amqp10.Binary:
		o.Properties = o.Properties.WithText(wire.CorrelationData, string(id))
	case string, uint64:
		o.Properties = o.Properties.WithText(wire.CorrelationData, fmt.Sprint(id))
	}
	for _, pair := range parsed[amqp10.Map](head.MessageAnnotations) {
		if name, _ := amqp10.Text(pair.Key); strings.HasPrefix(name, "x-") {
			o.addUserProperty(name, pair.Value)
		}
	}
	for _, pair := range parsed[amqp10.Map](head.ApplicationProperties) {
		if name, ok := amqp10.Text(pair.Key); ok {
			o.addUserProperty(name, pair.Value)
		}
	}
}

// addResponseTopic adds the response topic for a routing key, unless that gives no valid topic.
func (o *outgoing) addResponseTopic(key string) {
	o.Properties = o.Properties.WithText(wire.ResponseTopic, topic.OfKey(key))
}

// addUserProperty adds a value of either AMQP version as text. It leaves out binaries and
// collections.
func (o *outgoing) addUserProperty(name string, value any) {
	var text string
	switch x := value.(type) {
	case nil:
	case string, amqp10.Symbol, bool, int8, uint8, int16, uint16, int32, uint32, int64, uint64:
		text = fmt.Sprint(x)
	case message.Timestamp:
		text = strconv.FormatUint(uint64(x), 10)
	case amqp10.Timestamp:
		text = strconv.FormatInt(int64(x)/1000, 10)
	case float32, float64:
		text = fmt.Sprintf("%.20e", x)
	default:
		return
	}
	o.Properties = o.Properties.WithUser(name, text)
}
