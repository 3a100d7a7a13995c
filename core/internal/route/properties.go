package route

import (
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Fields returns the table that the router sees: a message's properties, followed by its headers.
func Fields(r *message.Record) message.Table {
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return nil // cannot happen: the endpoint has validated the properties
	}
	if subject, ok := TextProperty(r, subjectPosition); ok {
		p.Type = subject
		p.Set |= message.PropType
	}
	headers, _ := message.ParseTable(p.Headers)
	own := [...]struct {
		is    message.Property
		name  string
		value any
	}{
		{message.PropAppID, "app_id", p.AppID},
		{message.PropCorrelationID, "correlation_id", p.CorrelationID},
		{message.PropDeliveryMode, "delivery_mode", p.DeliveryMode},
		{message.PropMessageID, "message_id", p.MessageID},
		{message.PropPriority, "priority", p.Priority},
		{message.PropTimestamp, "timestamp", p.Timestamp},
		{message.PropType, "type", p.Type},
		{message.PropUserID, "user_id", p.UserID},
	}
	t := make(message.Table, 0, len(own)+len(headers))
	for i := range own {
		if x := &own[i]; p.Has(x.is) {
			t = append(t, message.Field{Key: PropertyPrefix + x.name, Value: x.value})
		}
	}
	return append(t, headers...)
}

// subjectPosition is the index of subject among the properties of AMQP 1.0. The 0-9-1 properties have
// no equivalent.
const subjectPosition = 3

// TextProperty returns the text at a position among the properties of an AMQP 1.0 message.
func TextProperty(r *message.Record, position int) (string, bool) {
	var h amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &h) != nil {
		return "", false
	}
	f := amqp10.FieldsOf(h.Properties)
	for range position {
		f.Next()
	}
	value, err := amqp10.Parse(f.Next())
	text, ok := value.(string)
	return text, ok && err == nil
}
