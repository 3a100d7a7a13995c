package convert

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Keys of annotations and headers that have a meaning to the broker.
const (
	keyExchange    = "x-exchange"
	keyRoutingKey  = "x-routing-key"
	keyCopies      = "x-cc"
	keyDeaths      = "x-opt-deaths"
	keyReceived    = "x-opt-rabbitmq-received-time"
	keyDedup       = "x-opt-dedup-id" // removed at delivery, so that a republished message is not taken for a duplicate
	headerDeaths   = "x-death"
	headerCount    = "x-delivery-count"
	headerAcquired = "x-acquired-count"
	headerDelay    = "x-delay"
	keyType        = "x-basic-type"
	basicPrefix    = "x-basic-"
	uuidPrefix     = "urn:uuid:"
	// TypeSections is the type of a 0-9-1 message whose body is encoded sections of AMQP 1.0.
	TypeSections = "amqp-1.0"
)

// Properties appends the AMQP 0-9-1 property list for an AMQP 1.0 message. An error names the
// invalid field, and wraps amqp10.ErrMalformed if the field cannot be decoded.
func Properties(dst []byte, h *amqp10.Head, form message.Form) ([]byte, error) {
	if h.Properties == nil && h.ApplicationProperties == nil && h.MessageAnnotations == nil && form == message.FormData {
		if list, ok := plain(dst, h.Header); ok {
			return list, nil
		}
	}
	var p message.Properties
	readHeader(h.Header, &p)
	if h.Properties != nil || h.ApplicationProperties != nil || h.MessageAnnotations != nil {
		headers, err := readProperties(h.Properties, &p)
		if err == nil {
			headers, err = readMaps(headers, h, &p)
		}
		if err != nil {
			return nil, err
		}
		if len(headers) > 0 || h.ApplicationProperties != nil {
			p.Set |= message.PropHeaders
			p.Headers = message.AppendTable(nil, headers)
			if err := message.Check(p.Headers); err != nil {
				return nil, fmt.Errorf("application-properties and annotations exceed %d levels or %d values: %w",
					message.TableDepthMax, message.TableElementsMax, err)
			}
		}
	}
	if form == message.FormSections {
		put(&p, message.PropType, TypeSections)
	}
	return message.AppendProperties(dst, &p), nil
}

// plain is the fast path of Properties for the common message whose only metadata is a header
// section. ok is false if the header has a ttl.
func plain(dst, header []byte) (_ []byte, ok bool) {
	f := amqp10.FieldsOf(header)
	mode := byte(1)
	if amqp10.True(f.Next()) {
		mode = 2
	}
	priority := priorityOf(f.Next())
	if f.Next() != nil { // the header has a ttl
		return nil, false
	}
	return append(binary.BigEndian.AppendUint16(dst, uint16(message.PropDeliveryMode|message.PropPriority)), mode, priority), true
}

// priorityOf reads a header's priority field. An absent field means 4, the specification's default,
// because clients omit the field when they mean that value.
func priorityOf(field []byte) uint8 {
	if priority, ok := amqp10.Unsigned(field); ok {
		return uint8(priority)
	}
	return 4
}

// readHeader reads durable, priority and ttl.
func readHeader(header []byte, p *message.Properties) {
	f := amqp10.FieldsOf(header)
	p.Set = message.PropDeliveryMode | message.PropPriority
	p.DeliveryMode = 1
	if amqp10.True(f.Next()) {
		p.DeliveryMode = 2
	}
	p.Priority = priorityOf(f.Next())
	if ttl, ok := amqp10.Unsigned(f.Next()); ok {
		put(p, message.PropExpiration, strconv.FormatUint(ttl, 10))
	}
}

// put sets a string property, or returns false if text does not fit into a short string.
func put(p *message.Properties, which message.Property, text string) bool {
	to := map[message.Property]*string{
		message.PropContentType:     &p.ContentType,
		message.PropContentEncoding: &p.ContentEncoding,
		message.PropCorrelationID:   &p.CorrelationID,
		message.PropReplyTo:         &p.ReplyTo,
		message.PropExpiration:      &p.Expiration,
		message.PropMessageID:       &p.MessageID,
		message.PropType:            &p.Type,
		message.PropUserID:          &p.UserID,
		message.PropAppID:           &p.AppID,
	}[which]
	if len(text) > shortMax {
		return false
	}
	p.Set |= which
	*to = text
	return true
}

// putType sets the type property from the value of an annotation.
func putType(p *message.Properties, value any) {
	if text, ok := amqp10.Text(value); ok {
		put(p, message.PropType, text)
	}
}

// readProperties reads the properties section. Ids that do not fit into a short string become
// headers.
func readProperties(section []byte, p *message.Properties) (headers message.Table, err error) {
	f := amqp10.FieldsOf(section)
	for _, name := range []string{
		"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
		"absolute-expiry-time", "creation-time", "group-id",
	} {
		b := f.Next()
		if b == nil || name == "to" || name == "subject" || name == "absolute-expiry-time" {
			continue
		}
		value, err := amqp10.Parse(b)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		text, isText := textOf(value)
		switch name {
		case "message-id":
			headers = identify(headers, p, message.PropMessageID, "x-message-id", value)
		case "correlation-id":
			headers = identify(headers, p, message.PropCorrelationID, "x-correlation-id", value)
		case "creation-time":
			if at, ok := value.(amqp10.Timestamp); ok {
				p.Set |= message.PropTimestamp
				p.Timestamp = message.Timestamp(max(at, 0) / 1000)
			}
		case "reply-to":
			put(p, message.PropReplyTo, queueOf(text))
		default:
			if isText {
				put(p, map[string]message.Property{
					"user-id": message.PropUserID, "content-type": message.PropContentType,
					"content-encoding": message.PropContentEncoding, "group-id": message.PropAppID,
				}[name], text)
			}
		}
	}
	return headers, nil
}

// textOf returns the content of a string, a symbol or a binary.
func textOf(value any) (string, bool) {
	if b, ok := value.(amqp10.Binary); ok {
		return string(b), true
	}
	return amqp10.Text(value)
}

// identify sets a message id or correlation id: a number as digits, a UUID as its URN. A binary or
// a long string becomes a header instead.
func identify(headers message.Table, p *message.Properties, which message.Property, header string, id any) message.Table {
	text := ""
	switch x := id.(type) {
	case uint64:
		text = strconv.FormatUint(x, 10)
	case amqp10.UUID:
		h := hex.EncodeToString(x[:])
		text = uuidPrefix + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
	case string:
		text = x
	case amqp10.Binary:
		return append(headers, message.Field{Key: header, Value: []byte(x)})
	default:
		return headers
	}
	if !put(p, which, text) {
		return append(headers, message.Field{Key: header, Value: text})
	}
	return headers
}

// readMaps converts application-properties and message annotations to headers.
func readMaps(headers message.Table, h *amqp10.Head, p *message.Properties) (message.Table, error) {
	properties, err := parseMap("application-properties", h.ApplicationProperties)
	if err != nil {
		return nil, err
	}
	for _, pair := range properties {
		headers = addTo091(headers, pair)
	}
	annotations, err := parseMap("message-annotations", h.MessageAnnotations)
	if err != nil {
		return nil, err
	}
	for _, pair := range annotations {
		key, _ := amqp10.Text(pair.Key)
		switch {
		case key == keyType:
			putType(p, pair.Value)
		case key == keyCopies:
			copies, ok := texts(pair.Value)
			if !ok {
				return nil, fmt.Errorf("the annotation %s must be a list of strings", keyCopies)
			}
			headers = append(headers, message.Field{Key: "CC", Value: copies})
		case key == keyExchange, key == keyRoutingKey, key == keyDeaths, strings.HasPrefix(key, basicPrefix), !strings.HasPrefix(key, "x-"):
		default:
			headers = addTo091(headers, pair)
		}
	}
	return headers, nil
}

func parseMap(name string, section []byte) (amqp10.Map, error) {
	if section == nil {
		return nil, nil
	}
	value, err := amqp10.Parse(section)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	m, _ := value.(amqp10.Map)
	return m, nil
}

// texts converts an AMQP 1.0 list or array of strings to an AMQP 0-9-1 field array.
func texts(value any) ([]any, bool) {
	var list []any
	switch x := value.(type) {
	case amqp10.List:
		list = x
	case amqp10.Array:
		list = x
	default:
		return nil, false
	}
	out := make([]any, len(list))
	for i, v := range list {
		text, ok := amqp10.Text(v)
		if !ok {
			return nil, false
		}
		out[i] = text
	}
	return out, true
}
