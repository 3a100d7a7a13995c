package bench

import (
	"crypto/rand"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// shape is an everyday workload: a client repeats one step, and waits for each to complete.
type shape struct {
	name, step string
	prepare    preparation
	floor      preparation // the equivalent for the null broker; nil if there is none
	stored     preparation // the equivalent for the minimal broker; nil if there is none
	noQuorum   bool        // the shape uses temporary queues, or its library's default type
}

// preparation sets up a shape's connections and queues, and returns its step.
type preparation func(shapeClient) (step func())

var shapes = []shape{
	{name: "rpc", step: "a request and its reply", prepare: shapeClient.rpc, floor: shapeClient.rpc, stored: commits(2)},
	{
		name: "worker", step: "100 jobs with a prefetch of 1",
		prepare: shapeClient.worker, floor: roundTrips(shapeBatch), stored: commits(shapeBatch),
	},
	{name: "poll", step: "an empty `basic.get`", prepare: shapeClient.poll, floor: roundTrips(1)},
	{name: "channel", step: "open a channel, publish, close it", prepare: shapeClient.channel, floor: roundTrips(2)},
	{name: "churn", step: "connect, redeclare, publish, close", prepare: shapeClient.churn, floor: shapeClient.churnFloor},
	{name: "subscribe", step: "declare, bind, consume, cancel", prepare: shapeClient.subscribe, floor: roundTrips(4), noQuorum: true},
	{name: "fanout", step: "100 messages to 100 queues", prepare: shapeClient.fanout, floor: shapeClient.fanout, noQuorum: true},
	{name: "celery", step: "a Celery task and its result", prepare: shapeClient.celery, noQuorum: true},
	// This shape comes last, because its deferred disk writes would slow the next one.
	{name: "64KiB", step: "100 messages of 64 KiB", prepare: shapeClient.large, floor: shapeClient.large, stored: shapeClient.largeStored},
}

const (
	shapeBatch   = 100 // messages in a step of worker, fanout and 64KiB
	fanoutQueues = 100
)

var smallMessage = amqp.Publishing{Body: make([]byte, 256)}

// shapeClient runs shapes on one broker. Its connections and queues last until the test ends.
type shapeClient struct {
	shapeTarget
	t       *testing.T
	timeout <-chan time.Time // ends the wait for a delivery
}

func (c shapeClient) rpc() func() {
	_, server := c.connect()
	queue := c.queue(server)
	requests := c.consume(server, queue, true)
	_, caller := c.connect()
	request := smallMessage
	request.ReplyTo = "amq.rabbitmq.reply-to"
	replies := c.consume(caller, request.ReplyTo, true)
	return func() {
		c.publish(caller, "", queue, request)
		c.publish(server, "", c.receive(requests).ReplyTo, smallMessage)
		c.receive(replies)
	}
}

func (c shapeClient) worker() func() { return c.jobs(smallMessage, 1) }

func (c shapeClient) large() func() {
	return c.jobs(amqp.Publishing{Body: make([]byte, 64<<10)}, shapeBatch)
}

// jobs returns a step that publishes a batch, and then receives and acknowledges each message.
func (c shapeClient) jobs(job amqp.Publishing, prefetch int) func() {
	_, ch := c.connect()
	queue := c.queue(ch)
	must(c.t, ch.Qos(prefetch, 0, false))
	deliveries := c.consume(ch, queue, false)
	return func() {
		for range shapeBatch {
			c.publish(ch, "", queue, job)
		}
		for range shapeBatch {
			must(c.t, c.receive(deliveries).Ack(false))
		}
	}
}

func (c shapeClient) poll() func() {
	_, ch := c.connect()
	queue := c.queue(ch)
	return func() {
		_, _, err := ch.Get(queue, false)
		must(c.t, err)
	}
}

func (c shapeClient) channel() func() {
	conn, owner := c.connect()
	queue := c.queue(owner)
	return func() {
		ch, err := conn.Channel()
		must(c.t, err)
		c.publish(ch, "", queue, smallMessage)
		must(c.t, ch.Close())
	}
}

func (c shapeClient) churn() func() {
	_, owner := c.connect()
	queue := c.durableQueue(owner)
	return func() {
		conn, ch, err := loadgen.Dial(c.url)
		must(c.t, err)
		must(c.t, ch.ExchangeDeclare("churn", amqp.ExchangeTopic, true, false, false, false, nil))
		_, err = ch.QueueDeclare(queue, true, false, false, false, c.arguments)
		must(c.t, err)
		must(c.t, ch.QueueBind(queue, queue, "churn", false, nil))
		c.publish(ch, "churn", queue, smallMessage)
		must(c.t, ch.Close())
		must(c.t, conn.Close())
	}
}

func (c shapeClient) subscribe() func() {
	_, ch := c.connect()
	return func() {
		queue := c.queue(ch)
		must(c.t, ch.QueueBind(queue, "news", "amq.topic", false, nil))
		c.consume(ch, queue, true)
		must(c.t, ch.Cancel(queue, false))
	}
}

func (c shapeClient) fanout() func() {
	_, ch := c.connect()
	const exchange = "amq.fanout"
	var subscribers []<-chan amqp.Delivery
	for range fanoutQueues {
		queue := c.queue(ch)
		if !c.null {
			must(c.t, ch.QueueBind(queue, "", exchange, false, nil))
		}
		subscribers = append(subscribers, c.consume(ch, queue, true))
	}
	_, publisher := c.connect()
	return func() {
		for range shapeBatch {
			c.publish(publisher, exchange, "", smallMessage)
		}
		for range shapeBatch {
			for _, deliveries := range subscribers {
				c.receive(deliveries)
			}
		}
	}
}

func (c shapeClient) celery() func() {
	python := programs.Python(c.t, "celery-5.7.0-5.7.0", "celery==5.7.0", "kombu==5.7.0")
	env := []string{"AMQP_URL=" + c.url}
	python.Start(c.t, env, "celery-tasks", "worker")
	caller := python.Start(c.t, env, "celery-tasks", "caller")
	return func() {
		caller.Tell("hello")
		caller.Says("hello")
	}
}

// roundTrips is the floor of a shape that waits for n replies which the null broker does not
// implement. It sends basic.qos in place of each request.
func roundTrips(n int) preparation {
	return func(c shapeClient) func() {
		_, ch := c.connect()
		return func() { c.repeatQos(ch, n) }
	}
}

// commits is the floor of a shape that waits for n commits, one after the other. Each is a confirm of the minimal broker.
func commits(n int) preparation {
	return func(c shapeClient) func() {
		_, ch := c.connect()
		must(c.t, ch.Confirm(false))
		return func() {
			for range n {
				c.store(ch, "", smallMessage, 1)
			}
		}
	}
}

// largeStored waits for the confirms and the deliveries. The minimal broker delivers a message while it is still syncing it.
func (c shapeClient) largeStored() func() {
	_, ch := c.connect()
	must(c.t, ch.Confirm(false))
	queue, job := c.queue(ch), amqp.Publishing{Body: make([]byte, 64<<10)}
	deliveries := c.consume(ch, queue, true)
	return func() {
		c.store(ch, queue, job, shapeBatch)
		for range shapeBatch {
			c.receive(deliveries)
		}
	}
}

// store publishes a message n times, and waits for the last confirm.
func (c shapeClient) store(ch *amqp.Channel, queue string, m amqp.Publishing, n int) {
	for range n - 1 {
		c.publish(ch, "", queue, m)
	}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, m)
	must(c.t, err)
	select {
	case <-confirm.Done():
	case <-c.timeout:
		c.t.Fatalf("%s did not confirm a message", c.name)
	}
}

func (c shapeClient) churnFloor() func() {
	return func() {
		conn, ch, err := loadgen.Dial(c.url)
		must(c.t, err)
		c.repeatQos(ch, 4) // in place of two declarations, the binding and channel.close
		_ = conn.Close()   // the null broker closes the socket without a close-ok
	}
}

func (c shapeClient) repeatQos(ch *amqp.Channel, n int) {
	for range n {
		must(c.t, ch.Qos(1, 0, false))
	}
}

func (c shapeClient) connect() (*amqp.Connection, *amqp.Channel) {
	conn, ch, err := loadgen.Dial(c.url)
	must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn, ch
}

// queue returns the name of a new queue. It is exclusive and auto-delete, unless it is a quorum
// queue, which can be neither.
func (c shapeClient) queue(ch *amqp.Channel) string {
	if c.null {
		return rand.Text()
	}
	if c.arguments != nil {
		return c.durableQueue(ch)
	}
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	must(c.t, err)
	return q.Name
}

func (c shapeClient) durableQueue(ch *amqp.Channel) string {
	q, err := ch.QueueDeclare(rand.Text(), true, false, false, false, c.arguments)
	must(c.t, err)
	c.t.Cleanup(func() {
		_, err := ch.QueueDelete(q.Name, false, false, false)
		must(c.t, err)
	})
	return q.Name
}

// consume starts a consumer whose tag is the queue's name.
func (c shapeClient) consume(ch *amqp.Channel, queue string, autoAck bool) <-chan amqp.Delivery {
	deliveries, err := ch.Consume(queue, queue, autoAck, false, false, false, nil)
	must(c.t, err)
	return deliveries
}

func (c shapeClient) publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) {
	must(c.t, ch.PublishWithContext(c.t.Context(), exchange, key, false, false, m))
}

func (c shapeClient) receive(deliveries <-chan amqp.Delivery) (d amqp.Delivery) {
	var ok bool
	select {
	case d, ok = <-deliveries:
	case <-c.timeout:
	}
	if !ok {
		c.t.Fatalf("%s did not deliver a message", c.name)
	}
	return d
}
