package differential

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// requeueCause is a way in which the first two messages of a queue are delivered, and return to it.
type requeueCause struct {
	name string
	play func(d *dialogue, queue string) error
}

func cause091(name string, end func(holder091) error) requeueCause {
	return requeueCause{name, func(d *dialogue, queue string) error { return end(d.hold091(queue, 2)) }}
}

// afterCancel cancels the consumer first, so that it does not get the messages again.
func afterCancel(name string, end func(*amqp.Channel) error) requeueCause {
	return cause091(name, func(h holder091) error { return errors.Join(h.ch.Cancel("c", false), end(h.ch)) })
}

func cause10(name string, end func(*dialogue, holder10) error) requeueCause {
	return requeueCause{"1.0 " + name, func(d *dialogue, queue string) error { return end(d, d.hold10(queue, 2)) }}
}

func modified10(name string, o *amqp10.ModifyMessageOptions) requeueCause {
	return cause10(name, func(d *dialogue, h holder10) error {
		return errors.Join(h.link.ModifyMessage(d.ctx, h.held[0], o), h.link.ModifyMessage(d.ctx, h.held[1], o))
	})
}

var requeueCauses091 = []requeueCause{
	afterCancel("nack", func(ch *amqp.Channel) error { return ch.Nack(2, true, true) }),
	afterCancel("reject", func(ch *amqp.Channel) error { return errors.Join(ch.Reject(1, true), ch.Reject(2, true)) }),
	afterCancel("committed nack", func(ch *amqp.Channel) error { return errors.Join(ch.Tx(), ch.Nack(2, true, true), ch.TxCommit()) }),
	//lint:ignore SA1019 Applications still send basic.recover.
	afterCancel("recover", func(ch *amqp.Channel) error { return ch.Recover(true) }),
	afterCancel("cancel and close", (*amqp.Channel).Close),
	cause091("uncommitted ack", func(h holder091) error { return errors.Join(h.ch.Tx(), h.ch.Ack(2, true), h.ch.Close()) }),
	cause091("channel close", func(h holder091) error { return h.ch.Close() }),
	cause091("channel error", func(h holder091) error { return h.ch.Ack(99, false) }),
	cause091("connection close", func(h holder091) error { return h.conn.Close() }),
	cause091("connection error", func(h holder091) error { return h.ch.Publish("", "", false, true, amqp.Publishing{}) }),
	cause091("socket close", func(h holder091) error { return h.socket.Close() }),
	cause091("socket reset", func(h holder091) error { return resetSocket(h.socket) }),
	cause091("partial frame", func(h holder091) error {
		_, err := h.socket.Write([]byte("\x01\x00\x01\x00\x00\x00\x0d\x00\x3c\x00\x50")) // the start of a basic.ack
		return errors.Join(err, h.socket.Close())
	}),
	{"get and close", func(d *dialogue, queue string) error {
		c := d.client("guest")
		_, _, err := c.ch.Get(queue, false)
		return errors.Join(err, c.ch.Close())
	}},
	{"HTTP get", func(d *dialogue, queue string) error {
		body := jsonObject{"count": 2, "ackmode": "ack_requeue_true", "encoding": "auto"}
		_, err := d.call(d.ctx, http.MethodPost, "queues/%2F/"+queue+"/get", body)
		return err
	}},
}

// requeueCauses adds the causes that need RabbitMQ 4.
var requeueCauses = slices.Concat(requeueCauses091, []requeueCause{
	{"timeout", func(d *dialogue, queue string) error {
		within(d, d.hold091(queue, 2).ch.NotifyClose(make(chan *amqp.Error, 1)))
		return nil
	}},
	cause10("released", func(d *dialogue, h holder10) error {
		return errors.Join(h.link.ReleaseMessage(d.ctx, h.held[0]), h.link.ReleaseMessage(d.ctx, h.held[1]))
	}),
	modified10("modified", &amqp10.ModifyMessageOptions{}),
	modified10("failed", &amqp10.ModifyMessageOptions{DeliveryFailed: true}),
	cause10("detach", func(d *dialogue, h holder10) error { return h.link.Close(d.ctx) }),
	cause10("end", func(d *dialogue, h holder10) error { return h.session.Close(d.ctx) }),
	cause10("close", func(_ *dialogue, h holder10) error { return h.conn.Close() }),
	cause10("socket reset", func(_ *dialogue, h holder10) error { return resetSocket(h.socket) }),
	{"STOMP disconnect", func(d *dialogue, queue string) error { return d.holdSTOMP(queue, 2).Post(stomptest.New("DISCONNECT")) }},
	{"STOMP unsubscribe", func(d *dialogue, queue string) error {
		h := d.holdSTOMP(queue, 2)
		return errors.Join(h.Do(stomptest.New("UNSUBSCRIBE", "id:c")), h.Post(stomptest.New("DISCONNECT")))
	}},
	{"STOMP socket reset", func(d *dialogue, queue string) error { return resetSocket(d.holdSTOMP(queue, 2).Conn) }},
})

type queueKind struct {
	name      string
	arguments amqp.Table
}

var queueKinds = []queueKind{
	{"classic", amqp.Table{"x-queue-type": "classic"}},
	{"quorum", amqp.Table{"x-queue-type": "quorum"}},
	{"limited", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}},
	{"unlimited", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1}}, // needs RabbitMQ 4
}

// requeueSeries tries each cause with each kind of queue.
func requeueSeries(version string, causes []requeueCause, kinds []queueKind) series {
	play := func(d *dialogue) {
		n := int(d.seed - 1)
		playRequeueCause(d, causes[n/len(kinds)], kinds[n%len(kinds)])
	}
	return series{surface: surface{"causes-" + version, play, uint64(len(causes) * len(kinds))}, version: version}
}

// playRequeueCause has one cause requeue messages twice. It records the order, the flags and the counts of
// the queue's messages, and the dead letters.
func playRequeueCause(d *dialogue, cause requeueCause, kind queueKind) {
	const messages = 5
	c := d.client("guest")
	dead := c.queue("dead", nil)
	arguments := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
	maps.Copy(arguments, kind.arguments)
	if cause.name == "timeout" {
		arguments["x-consumer-timeout"] = 1000
	}
	queue := c.filledQueue("q", arguments, messages)
	for range 2 {
		d.must(cause.play(d, queue))
		c.awaitReady(messages, dead, queue)
	}
	var left, letters []string
	for _, m := range c.takeAll(queue) {
		text := string(m.Body)
		if m.Redelivered {
			text += " again"
		}
		if count, _ := m.Headers["x-delivery-count"].(int64); count > 0 {
			text += fmt.Sprint(" ", count)
		}
		left = append(left, text)
	}
	for _, m := range c.takeAll(dead) {
		letters = append(letters, fmt.Sprintf("%s %v", m.Body, m.Headers["x-first-death-reason"]))
	}
	slices.Sort(letters)
	d.note("requeue by "+cause.name, kind.name, fmt.Sprintf("%s; dead: %v", strings.Join(left, ", "), letters))
}

// playActiveConsumer gets a message past a single active consumer.
func playActiveConsumer(d *dialogue) {
	c, kind := d.client("guest"), queueKinds[d.seed-1].name
	queue := c.filledQueue("q", amqp.Table{"x-queue-type": kind, "x-single-active-consumer": true}, 2)
	d.hold091(queue, 1)
	m, _, err := c.ch.Get(queue, true)
	if c.did("basic.get past an active consumer", kind, err) {
		d.note("basic.get-ok", kind, string(m.Body))
	}
}
