package differential

import (
	"maps"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// traffic causes every kind of event that a metric counts, in amounts that tell the metrics apart.
// Its clients stay connected until the test ends.
type traffic struct {
	*testing.T
	connection *amqp.Connection
	channel    *amqp.Channel // in confirm mode
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTraffic(t *testing.T, url string) *traffic {
	connection, err := amqp.Dial(url)
	check(t, err)
	t.Cleanup(func() { _ = connection.Close() })
	x := &traffic{T: t, connection: connection}
	x.channel = x.open()
	check(t, x.channel.Confirm(false))
	return x
}

// sendTraffic sends AMQP 0-9-1 traffic to two vhosts, through the first and the last node of a
// cluster.
func sendTraffic(t *testing.T, nodes ...target) {
	first, last := nodes[0], nodes[len(nodes)-1]
	check(t, harness.MakeVhost(first.admin, "shop"))
	x := newTraffic(t, last.url("guest"))
	x.declare("dead", "classic", nil)
	for i, kind := range []string{"classic", "quorum"} {
		x.deliveries(kind, i+1)
		x.deadLetters(kind)
	}
	x.routing()
	x.transaction()
	x.churn(first)

	shop := newTraffic(t, first.url("guest")+"shop")
	shop.declare("orders", "classic", nil)
	shop.publish("", "orders", 7, 2000)
	shop.declare("history", "stream", nil)
	shop.publish("", "history", 3, 20_000)
	check(t, shop.consume("history", 3, amqp.Table{"x-stream-offset": "first"}).Ack(true))
}

func (x *traffic) open() *amqp.Channel {
	ch, err := x.connection.Channel()
	check(x, err)
	return ch
}

func (x *traffic) declare(queue, kind string, more amqp.Table) {
	arguments := amqp.Table{"x-queue-type": kind}
	maps.Copy(arguments, more)
	_, err := x.channel.QueueDeclare(queue, true, false, false, false, arguments)
	check(x, err)
}

// publish waits for the confirm of each message. Messages with the key "mandatory" are mandatory.
func (x *traffic) publish(exchange, key string, count, size int) {
	for range count {
		message := amqp.Publishing{Body: make([]byte, size), DeliveryMode: amqp.Persistent, Timestamp: time.Unix(1000, 0)}
		confirm, err := x.channel.PublishWithDeferredConfirm(exchange, key, key == "mandatory", false, message)
		check(x, err)
		confirm.Wait()
	}
}

func (x *traffic) get(queue string, autoAck bool) amqp.Delivery {
	delivery, _, err := x.channel.Get(queue, autoAck)
	check(x, err)
	return delivery
}

// consume starts a consumer that holds count deliveries without acknowledging them.
func (x *traffic) consume(queue string, count int, arguments amqp.Table) (last amqp.Delivery) {
	ch := x.open()
	check(x, ch.Qos(count, 0, false))
	deliveries, err := ch.Consume(queue, "holder", false, false, false, false, arguments)
	check(x, err)
	for range count {
		last = <-deliveries
	}
	return last
}

// deliveries takes messages from a queue in every way. The queue is named after its type.
func (x *traffic) deliveries(queue string, scale int) {
	x.declare(queue, queue, nil)
	for range 5 * scale {
		x.get(queue, true)
	}
	x.publish("", queue, 6*scale, 10)
	deliveries, err := x.channel.Consume(queue, "drain", true, false, false, false, nil)
	check(x, err)
	for range 6 * scale {
		<-deliveries
	}
	check(x, x.channel.Cancel("drain", false))
	x.publish("", queue, 20*scale, 200)
	for range scale {
		check(x, x.get(queue, false).Reject(true))
		check(x, x.get(queue, false).Ack(false))
		check(x, x.get(queue, false).Ack(false))
		for range 7 {
			x.get(queue, true)
		}
	}
	x.consume(queue, 4*scale, nil)
}

// deadLetters removes messages from queues of one type, for every reason and with every strategy.
func (x *traffic) deadLetters(kind string) {
	arguments := amqp.Table{"x-max-length": 1}
	lose := func(queue string, count int) {
		x.declare(queue, kind, arguments)
		x.publish("", queue, count, 10)
		check(x, x.get(queue, false).Reject(false))
	}
	lose(kind+"-drops", 3)
	arguments["x-dead-letter-exchange"] = ""
	arguments["x-dead-letter-routing-key"] = "dead"
	lose(kind+"-forwards", 4)
	delete(arguments, "x-max-length")
	if kind == "classic" {
		arguments["x-message-ttl"] = 0
		x.declare("expires", kind, arguments)
		x.publish("", "expires", 5, 10)
		return
	}
	arguments["x-dead-letter-strategy"] = "at-least-once"
	arguments["x-overflow"] = "reject-publish"
	arguments["x-delivery-limit"] = 0
	lose("safe", 2)
	check(x, x.get("safe", false).Reject(true))
}

// routing publishes messages that reach two queues, a full queue or no queue.
func (x *traffic) routing() {
	check(x, x.channel.ExchangeDeclare("events", "direct", true, false, false, false, nil))
	for _, queue := range []string{"classic", "quorum"} {
		check(x, x.channel.QueueBind(queue, "both", "events", false, nil))
	}
	x.publish("events", "both", 4, 10)
	x.publish("events", "mandatory", 2, 10)
	x.publish("events", "nowhere", 3, 10)
	x.publish("", "nowhere", 1, 10)
	x.declare("full", "classic", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	x.publish("", "full", 3, 10)
}

// transaction leaves two publishes and one acknowledgement uncommitted.
func (x *traffic) transaction() {
	ch := x.open()
	check(x, ch.Tx())
	check(x, ch.Publish("events", "both", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}))
	check(x, ch.Publish("events", "nowhere", false, false, amqp.Publishing{}))
	check(x, ch.TxCommit())
	delivery, _, err := ch.Get("classic", false)
	check(x, err)
	check(x, delivery.Ack(false))
	for range 2 {
		check(x, ch.Publish("events", "both", false, false, amqp.Publishing{}))
	}
}

// churn creates and removes a connection, channels and a queue.
func (x *traffic) churn(b target) {
	brief := newTraffic(x.T, b.url("guest"))
	check(x, brief.open().Close())
	brief.declare("brief", "classic", nil)
	brief.declare("brief", "classic", nil)
	_, err := brief.channel.QueueDelete("brief", false, false, false)
	check(x, err)
	check(x, brief.connection.Close())
}

// sendTraffic10 publishes three messages over AMQP 1.0, and receives and accepts two.
func sendTraffic10(t *testing.T, b target) {
	ctx := t.Context()
	connection, err := amqp10.Dial(ctx, b.url("guest"), nil)
	check(t, err)
	t.Cleanup(func() { _ = connection.Close() })
	session, err := connection.NewSession(ctx, nil)
	check(t, err)
	sender, err := session.NewSender(ctx, "/queues/dead", nil)
	check(t, err)
	for range 3 {
		check(t, sender.Send(ctx, amqp10.NewMessage([]byte("text")), nil))
	}
	receiver, err := session.NewReceiver(ctx, "/queues/dead", &amqp10.ReceiverOptions{Credit: -1})
	check(t, err)
	check(t, receiver.IssueCredit(2))
	for range 2 {
		message, err := receiver.Receive(ctx, nil)
		check(t, err)
		check(t, receiver.AcceptMessage(ctx, message))
	}
}
