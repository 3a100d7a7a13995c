package differential

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

var (
	moment = time.UnixMilli(1_700_000_000_123).UTC()

	values091 = list{"text", "", "ü", int8(-1), uint8(1), int16(2), int32(3), int64(4), true, float32(1.5), 2.5, nil, []byte("bytes"),
		moment.Truncate(time.Second), list{"a", int32(1)}, amqp.Table{"k": "v"}}
	values10 = list{"text", "", "ü", int8(-1), uint8(1), int16(2), uint16(2), int32(3),
		uint32(3), int64(4), uint64(4), true, float32(1.5), 2.5, nil,
		[]byte("bytes"), moment, amqp10.Symbol("symbol")}
	// RabbitMQ 4.2.5 crashes on an annotation that is null, and on a UUID there or in an application
	// property.
	annotations10 = list{
		"text", int32(3), uint64(4), true, 2.5, []byte("bytes"), moment, amqp10.Symbol("symbol"),
		[]string{"array"}, list{"a"}, map[string]any{"k": "v"},
	}
	ids10 = list{nil, "id", uint64(7), amqp10.UUID{2}, []byte("binary")}
)

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// fields records a struct's exported fields for comparison between the brokers.
func (d *dialogue) fields(topic string, x any, except ...string) {
	v := reflect.ValueOf(x)
	for i := range v.NumField() {
		if f := v.Type().Field(i); f.IsExported() && !slices.Contains(except, f.Name) {
			var value any
			if field := reflect.Indirect(v.Field(i)); field.IsValid() {
				value = field.Interface()
			}
			d.note(topic+" "+f.Name, "", typed(value))
		}
	}
}

// entries records a map for comparison: one line for each key that the tests set, and one for all
// other keys.
func (d *dialogue) entries(topic string, m map[string]any) {
	rest := maps.Clone(m)
	for _, key := range []string{"a", "b", "x-a"} {
		value, ok := m[key]
		d.note(topic, key, fmt.Sprint(ok, " ", typed(value)))
		delete(rest, key)
	}
	d.note(topic, "others", rest)
}

func (d *dialogue) message091() amqp.Publishing {
	text := func(s string) string { return oneOf(d, "", s) }
	return amqp.Publishing{
		Headers:         d.some(4, []option{{"a", values091}, {"b", values091}, {"x-a", values091}}),
		ContentType:     text("text/plain"),
		ContentEncoding: text("gzip"),
		DeliveryMode:    oneOf[uint8](d, 0, 1, 2),
		Priority:        oneOf[uint8](d, 0, 4, 9),
		CorrelationId:   oneOf(d, "", "id", "urn:uuid:02000000-0000-0000-0000-000000000000"),
		MessageId:       text("id"),
		ReplyTo:         text("reply to"),
		Expiration:      text("600000"),
		Timestamp:       oneOf(d, time.Time{}, moment),
		Type:            text("type"),
		UserId:          text("guest"),
		AppId:           text("app"),
		Body:            []byte(text("body")),
	}
}

func (d *dialogue) message10() *amqp10.Message {
	text := func(s string) *string { return oneOf(d, nil, &s) }
	m := &amqp10.Message{
		Header: oneOf(d, nil, &amqp10.MessageHeader{
			Durable:  d.chance(50),
			Priority: oneOf[uint8](d, 0, 4, 9),
			TTL:      oneOf(d, 0, 10*time.Minute),
		}),
		ApplicationProperties: d.some(3, []option{{"a", values10}, {"b", values10}}),
		Annotations:           oneOf(d, nil, amqp10.Annotations{"x-a": oneOf(d, annotations10...)}),
		Properties: &amqp10.MessageProperties{
			MessageID:       oneOf(d, ids10...),
			CorrelationID:   oneOf(d, ids10...),
			UserID:          oneOf(d, nil, []byte("guest")),
			Subject:         text("subject"),
			ReplyTo:         text(oneOf(d, "/queues/reply%20to", "plain")),
			ContentType:     text("text/plain"),
			ContentEncoding: text("gzip"),
			CreationTime:    oneOf(d, nil, &moment),
			GroupID:         text("group"),
			ReplyToGroupID:  text("reply group"),
		},
	}
	switch d.IntN(6) {
	case 0:
		m.Value = oneOf[any](d, "text", int64(1), []byte("bytes"))
	case 1:
		m.Sequence = [][]any{{"a", int32(1)}}
	case 2:
		m.Data = [][]byte{[]byte("one"), []byte("two")}
	default:
		m.Data = [][]byte{[]byte("body")}
	}
	if d.chance(10) {
		m.Footer = amqp10.Annotations{"x-sum": "sum"}
	}
	return m
}
