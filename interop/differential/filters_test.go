package differential

import (
	"fmt"
	"slices"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

var filterValues = list{"eu", "eu-west", "us", "&x", int32(1), int64(2), uint8(3), 2.0, 2.5, true, false}

// condition returns random SQL for a stream filter, about the fields of the test's messages.
func (d *dialogue) condition(depth int) string {
	if depth > 0 && d.chance(60) {
		a, b := d.condition(depth-1), d.condition(depth-1)
		return oneOf(d, a+" AND "+b, a+" OR "+b, "NOT "+a, "NOT ("+a+" OR "+b+")")
	}
	name := oneOf(d, "a", "b", "[a]", "a.b", "application_properties.a", "p.subject",
		"properties.message_id", "h.priority", "p.creation_time", "none")
	value := func() string {
		return oneOf(d, "'eu'", `"us"`, "'order.new'", "1", "2", "2.5", "-1", "TRUE",
			"0x6575", "b", "UTC()", "5 / 2", "b + 1", "b * 2 - 2", "b % 2")
	}
	return name + " " + oneOf(d,
		oneOf(d, "=", "<>", "!=", "<", "<=", ">", ">=")+" "+value(), "= "+value(),
		oneOf(d, "IS NULL", "IS NOT NULL"), oneOf(d, "IN", "NOT IN")+" ("+value()+", "+value()+")",
		oneOf(d, "LIKE ", "NOT LIKE ")+oneOf(d, "'eu%'", "'%s%'", "'_u'", "'order!.%' ESCAPE '!'"))
}

// expressions returns an SQL filter or property filters, and a message that matches them.
func (d *dialogue) expressions(body string) (filters []amqp10.LinkFilter, topic, detail string, last *amqp10.Message) {
	last = amqp10.NewMessage([]byte(body))
	if d.chance(65) {
		sql := d.condition(2)
		last.ApplicationProperties = map[string]any{"last": body}
		return []amqp10.LinkFilter{amqp10.NewLinkFilter("sql-filter", 0x120, sql+" OR last = '"+body+"'")}, "sql-filter", sql, last
	}
	key := oneOf(d, "a", "b")
	pair := oneOf(d, list{"eu", "eu"}, list{"&p:eu", "eu"}, list{"&s:s", "s"}, list{"&&x", "&x"},
		list{int64(1), 1.0}, list{2.0, 2.0}, list{true, true}, list{nil, "any"})
	application, subject := map[string]any{key: pair[0]}, "order.new"
	last.ApplicationProperties = map[string]any{key: pair[1]}
	last.Properties = &amqp10.MessageProperties{Subject: &subject, MessageID: "eu", CreationTime: &moment}
	properties := oneOf(d, map[amqp10.Symbol]any{"subject": "&p:order."}, map[amqp10.Symbol]any{"subject": subject},
		map[amqp10.Symbol]any{"message-id": "eu"}, map[amqp10.Symbol]any{"creation-time": moment, "subject": "&s:new"})
	if d.chance(70) {
		filters, detail = append(filters, amqp10.NewLinkFilter("application", 0x174, application)), fmt.Sprint(application)
	}
	if filters == nil || d.chance(30) {
		filters, detail = append(filters, amqp10.NewLinkFilter("properties", 0x173, properties)), detail+fmt.Sprint(properties)
	}
	return filters, "property filters", detail, last
}

// playFilters fills a stream by both protocols and reads it through filter expressions.
func playFilters(d *dialogue) {
	c, s := d.client("guest"), d.session("guest")
	stream := c.queue("s", amqp.Table{"x-queue-type": "stream"})
	sender := d.sender(s, queueAddress(stream))
	for i := range 12 {
		body := fmt.Append(nil, i)
		fields := d.some(4, []option{{"a", filterValues}, {"b", filterValues}})
		if d.chance(25) {
			_, err := c.publish("", stream, amqp.Publishing{Body: body, Headers: fields, MessageId: "eu"})
			d.must(err)
			continue
		}
		subject := oneOf(d, "order.new", "order.paid", "refund")
		d.send(sender, &amqp10.Message{
			Data:                  [][]byte{body},
			ApplicationProperties: fields,
			Header:                &amqp10.MessageHeader{Durable: true, Priority: oneOf[uint8](d, 1, 2, 4)},
			Properties: &amqp10.MessageProperties{
				Subject:      &subject,
				MessageID:    oneOf[any](d, nil, "eu", uint64(2)),
				CreationTime: oneOf(d, nil, &moment),
			},
		})
	}
	for i := range 5 {
		end := fmt.Sprint("end", i)
		filters, topic, detail, last := d.expressions(end)
		d.send(sender, last)
		first := amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first")
		r, err := s.NewReceiver(d.ctx, queueAddress(stream), &amqp10.ReceiverOptions{Credit: -1, Filters: append(filters, first)})
		d.must(err)
		var got []string
		for !slices.Contains(got, end) {
			got = append(got, string(d.receive(r).GetData()))
		}
		d.note(topic, detail, got)
	}
}
