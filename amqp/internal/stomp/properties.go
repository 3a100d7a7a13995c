package stomp

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// textProperty is a header that stands for a short string among a message's properties.
type textProperty struct {
	name  string
	flag  message.Property
	value *string
}

func textProperties(p *message.Properties) [9]textProperty {
	return [...]textProperty{
		{"content-type", message.PropContentType, &p.ContentType},
		{"content-encoding", message.PropContentEncoding, &p.ContentEncoding},
		{"correlation-id", message.PropCorrelationID, &p.CorrelationID},
		{"reply-to", message.PropReplyTo, &p.ReplyTo},
		{"expiration", message.PropExpiration, &p.Expiration},
		{"amqp-message-id", message.PropMessageID, &p.MessageID},
		{"type", message.PropType, &p.Type},
		{"user-id", message.PropUserID, &p.UserID},
		{"app-id", message.PropAppID, &p.AppID},
	}
}

const persistentMode = 2

// propertiesOf converts the headers of a SEND. It sets f.invalid if one cannot be converted.
func propertiesOf(f *frame) message.Properties {
	p := message.Properties{Set: message.PropHeaders}
	texts := textProperties(&p)
	var headers message.Table
	for _, h := range f.headers {
		i := slices.IndexFunc(texts[:], func(x textProperty) bool { return x.name == h.name })
		switch {
		case i >= 0:
			f.bound(h.name, idBytesMax)
			p.Set |= texts[i].flag
			*texts[i].value = h.value
		case h.name == "destination":
		case h.name == "message-id":
			f.reject(h.name, "left to the broker: use amqp-message-id")
		case h.name == "persistent":
			if strings.EqualFold(h.value, "true") {
				p.Set |= message.PropDeliveryMode
				p.DeliveryMode = persistentMode
			}
		case h.name == "priority":
			p.Set |= message.PropPriority
			p.Priority = uint8(f.number(h.name, 0, math.MaxUint8))
		case h.name == "timestamp":
			p.Set |= message.PropTimestamp
			p.Timestamp = message.Timestamp(f.number(h.name, 0, math.MaxInt64))
		case len(h.name) > idBytesMax:
			f.invalid = skipped(titleInvalidHeader, "the name of the header %.64q is longer than %d bytes", h.name, idBytesMax)
		default:
			headers = append(headers, message.Field{Key: h.name, Value: h.value})
		}
	}
	p.Headers = message.AppendTable(nil, headers)
	return p
}

// brokerHeaders are the headers of a MESSAGE that no publisher can set. Some libraries let the last
// of two headers win, and would acknowledge the wrong message or misread the frame.
var brokerHeaders = []string{"subscription", "destination", "message-id", "ack", "redelivered", "content-length", "user-id"}

// addProperties converts a message's properties to headers of f.
func addProperties(f *frame, properties []byte) error {
	p, err := message.ParseProperties(properties)
	if err != nil {
		return err
	}
	if prefix := prefixOf(p.ReplyTo); p.Has(message.PropReplyTo) && (prefix == "" || prefix == toTemp) {
		p.ReplyTo = toReply + "/" + p.ReplyTo
	}
	for _, x := range textProperties(&p) {
		if p.Has(x.flag) {
			f.add(x.name, *x.value)
		}
	}
	if p.DeliveryMode == persistentMode {
		f.add("persistent", "true")
	} else if p.Has(message.PropDeliveryMode) { // RabbitMQ shows the number
		f.add("persistent", strconv.Itoa(int(p.DeliveryMode)))
	}
	if p.Has(message.PropPriority) {
		f.add("priority", strconv.Itoa(int(p.Priority)))
	}
	if p.Has(message.PropTimestamp) {
		f.add("timestamp", strconv.FormatUint(uint64(p.Timestamp), 10))
	}
	own := frame{headers: f.headers}
	headers, err := message.ParseTable(p.Headers)
	for _, h := range headers {
		if text, ok := headerText(h.Value); ok && !own.has(h.Key) && !slices.Contains(brokerHeaders, h.Key) {
			f.add(h.Key, text)
		}
	}
	return err
}

// headerText converts a header's value. Only strings, integers and booleans have a text.
func headerText(value any) (string, bool) {
	switch v := value.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	}
	n, ok := message.Integer(value)
	return strconv.FormatInt(n, 10), ok
}
