package mqtt

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/topic"
)

// A message that AMQP 0-9-1 can express completely is stored in that form. Any other is stored as
// an AMQP 1.0 message with its own 0-9-1 properties, and with the MQTT original in a delivery
// annotation (topic.Annotation), which no AMQP consumer receives.

// The AMQP 0-9-1 headers for properties that have no equivalent there.
const (
	headerResponseTopic = "x-reply-to-topic"
	headerCorrelation   = "x-correlation-id"
)

// The positions of fields in AMQP 1.0's properties section.
const (
	fieldReplyTo = 4 + iota
	fieldCorrelation
	fieldContentType
	fieldCount
)

const uuidPrefix = "urn:uuid:"

// encoder converts messages to records.
type encoder struct {
	rec message.Record
	buf []byte

	publisher string // the value of annotationPublisher, or "" for none
}

// record returns the record of a message. It is valid until the next call of record or release.
func (c *encoder) record(exchange string, m *wire.Message, will bool) *message.Record {
	b := append(c.buf[:0], exchange...)
	if len(m.Topic) <= topic.KeyBytesMax {
		b = topic.AppendKey(b, m.Topic)
	} else {
		b = append(b, topic.RoutingKey(string(m.Topic))...)
	}
	keyEnd := len(b)
	c.buf = append(binary.BigEndian.AppendUint16(b, uint16(message.PropDeliveryMode)), deliveryMode(m.QoS))
	c.rec = message.Record{
		Form: message.FormAMQP091, Exchange: c.buf[:len(exchange)], RoutingKey: c.buf[len(exchange):keyEnd], Properties: c.buf[keyEnd:],
		BodySize: uint64(len(m.Payload)), Body: m.Payload,
	}
	var list wire.Properties
	for p := range m.Properties.All {
		if wire.OfMessage.Has(p.ID) {
			list = list.With(p)
		}
	}
	if len(list) == 0 && c.publisher == "" && m.QoS < 2 && !m.Retain && keyPreserves(m.Topic) {
		return &c.rec
	}
	var arrived int64 // a will has none, because its expiry starts when it is published
	if !will {
		arrived = time.Now().UnixMilli()
	}
	annotations := amqp10.Map{{Key: amqp10.Symbol(topic.Annotation), Value: amqp10.Binary(original(m, list, arrived))}}
	if c.publisher != "" {
		annotations = append(annotations, amqp10.Pair{Key: amqp10.Symbol(annotationPublisher), Value: c.publisher})
	}
	sections := amqp10.AppendSection(nil, amqp10.SectionDeliveryAnnotations, annotations)
	if len(list) > 0 {
		c.rec.Properties = properties091(list, m.QoS, arrived)
		sections = appendSections(sections, list, exchange)
	}
	c.rec.Form = message.FormData
	c.rec.Sections = amqp10.AppendDataHead(sections, c.rec.BodySize)
	return &c.rec
}

// release drops the last record, which refers to the connection's read buffer.
func (c *encoder) release() { c.rec = message.Record{} }

// keyPreserves reports whether a topic can be restored from its routing key.
func keyPreserves(name []byte) bool {
	return len(name) <= topic.KeyBytesMax && bytes.IndexByte(name, '.') < 0
}

func deliveryMode(qos byte) byte { return 1 + min(qos, 1) }

// original encodes the value of topic.Annotation.
func original(m *wire.Message, list wire.Properties, arrived int64) []byte {
	var retain byte
	var name []byte
	if m.Retain {
		retain = 1
	}
	if !keyPreserves(m.Topic) {
		name = m.Topic
	}
	return list.Append(wire.AppendBytes(binary.BigEndian.AppendUint64([]byte{m.QoS, retain}, uint64(arrived)), name), wire.V5)
}

func isASCII(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c > unicode.MaxASCII })
}

// properties091 converts a message's properties to AMQP 0-9-1's. The headers are sorted, and the
// first of equal names wins. CC and BCC are left out, because the router would refuse their values.
func properties091(list wire.Properties, qos byte, arrived int64) []byte {
	x := message.Properties{Set: message.PropDeliveryMode, DeliveryMode: deliveryMode(qos)}
	var headers message.Table
	for p := range list.All {
		name, value := string(p.Name), string(p.Value)
		switch short := len(value) <= math.MaxUint8; {
		case p.ID == wire.MessageExpiry:
			x.Set |= message.PropExpiration
			x.Expiration = strconv.FormatUint(uint64(p.Number)*1000, 10)
			if arrived != 0 {
				x.Set |= message.PropTimestamp
				x.Timestamp = message.Timestamp(arrived / 1000)
			}
		case p.ID == wire.ContentType && short && isASCII(p.Value):
			x.Set |= message.PropContentType
			x.ContentType = value
		case p.ID == wire.CorrelationData && short && wire.IsText(p.Value):
			x.Set |= message.PropCorrelationID
			x.CorrelationID = value
		case p.ID == wire.CorrelationData:
			headers = slices.Insert(headers, 0, message.Field{Key: headerCorrelation, Value: value})
		case p.ID == wire.ResponseTopic:
			headers = slices.Insert(headers, 0, message.Field{Key: headerResponseTopic, Value: topic.Key(value)})
		case p.ID == wire.UserProperty && len(name) <= math.MaxUint8 && name != "CC" && name != "BCC":
			headers = append(headers, message.Field{Key: name, Value: value})
		}
	}
	if len(headers) > 0 {
		slices.SortStableFunc(headers, func(a, b message.Field) int { return strings.Compare(a.Key, b.Key) })
		x.Set |= message.PropHeaders
		x.Headers = message.AppendTable(nil, slices.CompactFunc(headers, func(a, b message.Field) bool { return a.Key == b.Key }))
	}
	return message.AppendProperties(nil, &x)
}

// appendSections converts a message's properties to sections of AMQP 1.0.
func appendSections(dst []byte, list wire.Properties, exchange string) []byte {
	var annotations, application amqp10.Map
	fields := make(amqp10.List, fieldCount)
	seen := map[string]bool{}
	for p := range list.All {
		switch name, value := string(p.Name), string(p.Value); {
		case p.ID == wire.ContentType && isASCII(p.Value):
			fields[fieldContentType] = amqp10.Symbol(value)
		case p.ID == wire.CorrelationData:
			fields[fieldCorrelation] = correlationID(value)
		case p.ID == wire.ResponseTopic:
			fields[fieldReplyTo] = addressPrefix(exchange) + strings.ReplaceAll(url.QueryEscape(topic.Key(value)), "+", "%20")
		case p.ID != wire.UserProperty || seen[name]:
		case !strings.HasPrefix(name, "x-"):
			seen[name] = true
			application = append(application, amqp10.Pair{Key: name, Value: value})
		case isASCII(p.Name):
			seen[name] = true
			annotations = append(annotations, amqp10.Pair{Key: amqp10.Symbol(name), Value: value})
		}
	}
	if annotations != nil {
		dst = amqp10.AppendSection(dst, amqp10.SectionMessageAnnotations, annotations)
	}
	if slices.ContainsFunc(fields, func(field any) bool { return field != nil }) {
		dst = amqp10.AppendSection(dst, amqp10.SectionProperties, fields)
	}
	if application != nil {
		dst = amqp10.AppendSection(dst, amqp10.SectionApplicationProperties, application)
	}
	return dst
}

// addressPrefix returns the part of an AMQP 1.0 address that precedes a routing key.
func addressPrefix(exchange string) string { return "/exchanges/" + exchange + "/" }

func correlationID(data string) any {
	if id, err := uuid.Parse(data); err == nil && strings.HasPrefix(data, uuidPrefix) {
		return amqp10.UUID(id)
	}
	return amqp10.Binary(data)
}
