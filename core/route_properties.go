package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The router sees a message's headers and, if any exchange or binding needs them, its properties as
// one table. The properties come first, under names that start with route.PropertyPrefix.

// hashedProperties are the valid values of an exchange's hash-property argument.
var hashedProperties = []string{"correlation_id", "message_id", "timestamp"}

// hashedProperty is the property that an exchange's arguments name, "" for none.
func hashedProperty(arguments message.Table) string {
	if name := text(arguments, argumentHashProperty); slices.Contains(hashedProperties, name) {
		return name
	}
	return ""
}

// hashed returns the field that a hashing exchange with these arguments hashes, or "" for the
// routing key.
func (v *vhost) hashed(arguments message.Table) string {
	if name := hashedProperty(arguments); name != "" && v.has(feature.HashByProperty) {
		return route.PropertyPrefix + name
	}
	return text(arguments, argumentHashHeader)
}

// fieldsFor returns the function with which the router reads the headers of a publish.
// They include its properties only if the vhost routes by them. Without feature.HashByProperty, a
// name with route.PropertyPrefix is an ordinary header.
func (p *publication) fieldsFor(v *vhost) func() message.Table {
	if v.has(feature.HashByProperty) && v.router.ReadsProperties() {
		return p.fields
	}
	return p.headers
}

func (p *publication) parseFields() message.Table { return routedBy(&p.record) }

// routedBy returns the table that the router sees: a message's properties, followed by its headers.
func routedBy(r *message.Record) message.Table {
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return nil // cannot happen: the endpoint has validated the properties
	}
	if subject, ok := textProperty(r, subjectPosition); ok {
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
			t = append(t, message.Field{Key: route.PropertyPrefix + x.name, Value: x.value})
		}
	}
	return append(t, headers...)
}

// subjectPosition is the index of subject among the properties of AMQP 1.0. The 0-9-1 properties have
// no equivalent.
const subjectPosition = 3

// textProperty returns the text at a position among the properties of an AMQP 1.0 message.
func textProperty(r *message.Record, position int) (string, bool) {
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
