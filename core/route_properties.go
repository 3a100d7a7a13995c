package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// What exchanges go by besides keys is a table: a message's headers and, where somebody asks for
// them, its properties. These stand ahead of the headers, under names that begin with
// route.PropertyPrefix.

// hashedProperties are those that an exchange may go by (hash-property).
var hashedProperties = []string{"correlation_id", "message_id", "timestamp"}

// hashedProperty is the property that an exchange's arguments name, "" for none.
func hashedProperty(arguments message.Table) string {
	if name := text(arguments, argumentHashProperty); slices.Contains(hashedProperties, name) {
		return name
	}
	return ""
}

// hashed is the field by which a hashing exchange with such arguments goes, "" for the routing key.
func (v *vhost) hashed(arguments message.Table) string {
	if name := hashedProperty(arguments); name != "" && v.header.Level >= 2 {
		return route.PropertyPrefix + name
	}
	return text(arguments, argumentHashHeader)
}

// fieldsFor has the router read of the publish at hand no more than somebody in the vhost goes by.
// Before feature level 2 that may only be a header which is called as a property is here.
func (m *Machine) fieldsFor(v *vhost) func() message.Table {
	if m.header.Level >= 2 && v.router.ReadsProperties() {
		return m.fields
	}
	return m.headers
}

func (m *Machine) recordFields() message.Table { return routedBy(&m.record) }

// routedBy are a message's headers behind its properties.
func routedBy(r *message.Record) message.Table {
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return nil // the endpoint that took them in has checked them
	}
	if subject, ok := subjectOf(r); ok {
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

// subjectOf is the subject of a message of AMQP 1.0, which properties of AMQP 0-9-1 have no place
// for.
func subjectOf(r *message.Record) (string, bool) {
	var h amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &h) != nil {
		return "", false
	}
	f := amqp10.FieldsOf(h.Properties)
	f.Next() // message-id
	f.Next() // user-id
	f.Next() // to
	value, err := amqp10.Parse(f.Next())
	subject, ok := value.(string)
	return subject, ok && err == nil
}
