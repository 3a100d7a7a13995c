package main

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

// basics is one conversation through every part of the protocol; the package programs says what
// each line shows.
func basics(c *rmq.AmqpConnection) {
	declare(c, "basics.q")
	declare(c, "basics.dead")
	say("declared")
	publisher := to(c, &rmq.QueueAddress{Queue: "basics.q"})
	accepted := 0
	for n := range 100 {
		result := must(publisher.Publish(ctx, rmq.NewMessage([]byte(itoa(n+1)))))
		if _, ok := result.Outcome.(*rmq.StateAccepted); ok {
			accepted++
		}
	}
	say("accepted: %d of 100", accepted)
	lost := must(to(c, &rmq.ExchangeAddress{Exchange: "amq.topic", Key: "zzz"}).Publish(ctx, rmq.NewMessage([]byte("lost"))))
	if _, ok := lost.Outcome.(*rmq.StateReleased); ok {
		say("unrouted: released")
	}
	consumer := from(c, "basics.q", 10)
	consume(consumer)
	letter := accept(must(from(c, "basics.dead", 1).Receive(ctx)))
	death := letter.Annotations["x-opt-deaths"].([]map[any]any)[0]
	say("dead: %s, %v from %v", text(letter), death["reason"], death["queue"])

	must(publisher.Publish(ctx, full()))
	show("properties", accept(must(consumer.Receive(ctx))))
	must(to(c, &rmq.QueueAddress{Queue: "basics.over091"}).Publish(ctx, full()))
	show("over 0-9-1", accept(must(consumer.Receive(ctx))))

	large := bytes.Repeat([]byte("0123456789abcdef"), 5<<16)
	must(publisher.Publish(ctx, rmq.NewMessage(large)))
	body := accept(must(consumer.Receive(ctx))).GetData()
	say("large: %d bytes, %s", len(body), map[bool]string{true: "the same", false: "changed"}[bytes.Equal(body, large)])

	declare(c, "basics.gone")
	gone := from(c, "basics.gone", 1)
	must(to(c, &rmq.QueueAddress{Queue: "basics.delete"}).Publish(ctx, rmq.NewMessage([]byte("basics.gone"))))
	_, err := gone.Receive(ctx)
	say("deleted: %s", condition(err))
	_, err = c.NewConsumer(ctx, "basics.none", nil)
	say("missing: %s", condition(err))
	check(c.Close(ctx))
	say("closed")
}

// consume waits until it holds ten messages, and then settles them with various outcomes.
func consume(consumer *rmq.Consumer) {
	var held []*rmq.DeliveryContext
	distinct := map[string]bool{}
	var again []string
	for len(held) < 102 {
		d := must(consumer.Receive(ctx))
		held = append(held, d)
		distinct[text(d.Message())] = true
		switch {
		case len(held) == 10:
			say("credit 10: %d in hand", len(held))
			for _, d := range held[:7] {
				accept(d)
			}
			check(held[7].Requeue(ctx))
			check(held[8].RequeueWithAnnotations(ctx, amqp.Annotations{"x-opt-tried": true}))
			check(held[9].Discard(ctx, nil))
		case len(held) > 10:
			if m := accept(d); !m.Header.FirstAcquirer {
				again = append(again, text(m))
			}
		}
	}
	say("drained: %d distinct, again: %s", len(distinct), strings.Join(again, ","))
}

func full() *amqp.Message {
	created := time.Unix(1700000000, 0)
	m := rmq.NewMessage([]byte("all"))
	m.Header = &amqp.MessageHeader{Durable: true, Priority: 5, TTL: time.Minute}
	m.Properties = &amqp.MessageProperties{
		MessageID: "msg", UserID: []byte("guest"), Subject: new("news"), ReplyTo: new("/queues/reply"), CorrelationID: "corr",
		ContentType: new("text/plain"), ContentEncoding: new("utf-8"), CreationTime: &created, GroupID: new("team"),
	}
	m.ApplicationProperties = map[string]any{
		"s": "text",
		"i": int32(-7),
		"l": int64(1 << 40),
		"b": true,
		"d": 1.5,
		"t": created,
		"x": []byte{0, 255},
		"v": nil,
	}
	return m
}

func show(title string, m *amqp.Message) {
	p, subject := m.Properties, "null"
	if p.Subject != nil {
		subject = *p.Subject
	}
	say("%s: durable=%v priority=%d ttl=%d id=%v user=%s subject=%s reply=%s correlation=%v type=%s encoding=%s created=%d group=%s", title,
		m.Header.Durable, m.Header.Priority, m.Header.TTL.Milliseconds(), p.MessageID, p.UserID, subject, *p.ReplyTo, p.CorrelationID,
		*p.ContentType, *p.ContentEncoding, p.CreationTime.Unix(), *p.GroupID)
	a := m.ApplicationProperties
	null := "null"
	if a["v"] != nil {
		null = "changed"
	}
	say("application: s=%v i=%v l=%v b=%v d=%v t=%d x=%x v=%s",
		a["s"], a["i"], a["l"], a["b"], a["d"], a["t"].(time.Time).Unix(), a["x"], null)
}

// condition returns the error condition with which the broker closed or refused a link.
func condition(err error) string {
	var refused *amqp.Error
	var link *amqp.LinkError
	if errors.As(err, &link) {
		refused = link.RemoteErr
	}
	if refused == nil && !errors.As(err, &refused) {
		return "no link was ended: " + err.Error()
	}
	return string(refused.Condition)
}
