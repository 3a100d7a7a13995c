package bench

import (
	"fmt"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"
)

var messageFeatures = []feature{
	{"backlog", timeBacklog}, {"routing", timeRouting}, {"requests", timeRequests}, {"stream", timeStream}, {"shovel", timeShovel},
	{"federation", timeFederation},
}

const breadthWindow = 300 // the unconfirmed publishes, and the prefetch

func persistent() amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 700)}
}

// publish sends messages with the keys that a function gives, and waits for their confirms.
func (x *trial) publish(ch *amqp.Channel, exchange string, count int, key func(i int) string) {
	var unconfirmed []*amqp.DeferredConfirmation
	await := func(left int) {
		for ; len(unconfirmed) > left; unconfirmed = unconfirmed[1:] {
			if !unconfirmed[0].Wait() {
				x.Fatal("a publish was refused")
			}
		}
	}
	for i := range count {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key(i), false, false, persistent())
		must(x.T, err)
		unconfirmed = append(unconfirmed, confirm)
		await(breadthWindow)
	}
	await(0)
}

func (x *trial) fill(ch *amqp.Channel, queue string, count int) {
	x.publish(ch, "", count, func(int) string { return queue })
}

func (x *trial) confirming(ch *amqp.Channel) *amqp.Channel {
	must(x.T, ch.Confirm(false))
	return ch
}

// take settles some of a queue's messages on a new connection, and closes its channel.
func (x *trial) take(queue string, count int, arguments amqp.Table, settle func(amqp.Delivery) error) {
	ch := x.channel()
	must(x.T, ch.Qos(breadthWindow, 0, false))
	deliveries := x.consume(ch, queue, false, arguments)
	for range count {
		must(x.T, settle(x.next(deliveries)))
	}
	must(x.T, ch.Close())
}

func acknowledge(d amqp.Delivery) error { return d.Ack(false) }

func timeBacklog(x *trial, size int) {
	n, ch := amount(7000)*size, x.confirming(x.channel())
	x.declare(ch, "dead", quorum)
	x.declare(ch, "q", amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	x.step("publish", n, func() { x.fill(ch, "q", n) })
	x.repeat("publish, and wait for the confirm", amount(700), func(int) { x.fill(ch, "q", 1) })
	x.repeat("get and acknowledge", amount(700), func(int) {
		d, found, err := ch.Get("q", false)
		if !found {
			x.Fatal("the queue is empty: ", err)
		}
		must(x.T, acknowledge(d))
	})
	x.step("dead-letter", n/2, func() { x.take("q", n/2, nil, func(d amqp.Delivery) error { return d.Reject(false) }) })
	x.step("consume", n/2, func() { x.take("q", n/2, nil, acknowledge) })
	tx := x.channel()
	must(x.T, tx.Tx())
	x.repeat("commit seven publishes", amount(500), func(int) {
		for range 7 {
			must(x.T, tx.Publish("", "q", false, false, persistent()))
		}
		must(x.T, tx.TxCommit())
	})
}

func timeRouting(x *trial, size int) {
	bindings, messages, ch := amount(300)*size, amount(7000), x.confirming(x.channel())
	x.declare(ch, "q", quorum)
	x.repeat("bind", bindings, func(i int) { must(x.T, ch.QueueBind("q", fmt.Sprintf("*.%d.#", i), "amq.topic", false, nil)) })
	x.step("route by topic", messages, func() {
		x.publish(ch, "amq.topic", messages, func(i int) string { return fmt.Sprintf("site.%d.%d", i%bindings, i) })
	})
	x.take("q", messages, nil, acknowledge)
}

const directReplyStep = "request with direct reply-to"

// timeRequests times direct reply-to through a classic queue, as clients use it.
func timeRequests(x *trial, size int) {
	const replyTo = "amq.rabbitmq.reply-to"
	server := x.channel()
	x.declare(server, "q", nil)
	requests := x.consume(server, "q", true, nil)
	var clients []*amqp.Channel
	var replies []<-chan amqp.Delivery
	for i := range 3 * size {
		clients = append(clients, x.channel())
		replies = append(replies, x.consume(clients[i], replyTo, true, nil))
	}
	x.repeat(directReplyStep, amount(1300), func(i int) {
		must(x.T, clients[i%len(clients)].Publish("", "q", false, false, amqp.Publishing{ReplyTo: replyTo}))
		must(x.T, server.Publish("", x.next(requests).ReplyTo, false, false, amqp.Publishing{}))
		x.next(replies[i%len(clients)])
	})
}

func timeStream(x *trial, size int) {
	n, ch := amount(13_000)*size, x.confirming(x.channel())
	x.declare(ch, "s", amqp.Table{"x-queue-type": "stream"})
	x.step("append to a stream", n, func() { x.fill(ch, "s", n) })
	x.step("replay a stream with a position", n, func() {
		x.take("s", n, amqp.Table{"x-stream-offset": "first", "x-stream-consumer-name": "reader"}, acknowledge)
	})
}

func timeShovel(x *trial, size int) {
	n, ch := amount(3000)*size, x.confirming(x.channel())
	x.declare(ch, "from", quorum)
	x.declare(ch, "to", quorum)
	x.fill(ch, "from", n)
	uri, path := "amqp:///"+x.vhost, "parameters/shovel/"+x.vhost+"/s"
	x.step("shovel and consume", n, func() {
		x.call(http.MethodPut, path, object{"value": object{"src-uri": uri, "src-queue": "from", "dest-uri": uri, "dest-queue": "to"}})
		x.take("to", n, nil, acknowledge)
	})
	x.call(http.MethodDelete, path, nil)
}

func timeFederation(x *trial, size int) {
	n, ch, upstream := amount(2300)*size, x.channel(), x.vhost+"-upstream"
	x.addVhost(upstream)
	x.declare(ch, "q", quorum)
	must(x.T, ch.QueueBind("q", "k", "amq.direct", false, nil))
	path := "parameters/federation-upstream/" + x.vhost + "/u"
	x.call(http.MethodPut, path, object{"value": object{"uri": "amqp:///" + upstream, "queue-type": "quorum"}})
	x.created = append(x.created, path)
	x.call(http.MethodPut, "policies/"+x.vhost+"/p", object{"pattern": "^amq.direct$", "definition": object{"federation-upstream": "u"}})
	probe := object{"routing_key": "k", "properties": object{}, "payload": "", "payload_encoding": "string"}
	x.awaitAnswer(http.MethodPost, "exchanges/"+upstream+"/amq.direct/publish", probe, `"routed":true`)
	source := x.confirming(x.channelAt(x.url+upstream, nil))
	x.step("publish, federate and consume", n, func() {
		x.publish(source, "amq.direct", n, func(int) string { return "k" })
		x.take("q", n+1, nil, acknowledge)
	})
}
