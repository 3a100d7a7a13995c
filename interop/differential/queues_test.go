package differential

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// client is a connection of AMQP 0-9-1 whose channel, in confirm mode, is reopened after an error.
type client struct {
	d      *dialogue
	conn   *amqp.Connection
	ch     *amqp.Channel
	closed chan *amqp.Error
}

func (d *dialogue) client(user string) *client {
	conn, err := amqp.Dial(d.url(user))
	d.must(err)
	d.cleanup = append(d.cleanup, func() { _ = conn.Close() })
	c := &client{d: d, conn: conn}
	c.reopen()
	return c
}

func (c *client) reopen() {
	var err error
	c.ch, err = c.conn.Channel()
	c.d.must(err)
	c.closed = c.ch.NotifyClose(make(chan *amqp.Error, 1))
	c.d.must(c.ch.Confirm(false))
}

// did records the result of an AMQP method for comparison, and reports whether it succeeded.
func (c *client) did(topic, detail string, err error) bool {
	var refusal *amqp.Error
	if !errors.As(err, &refusal) {
		c.d.must(err)
		c.d.note(topic, detail, "ok")
		return true
	}
	c.d.note(topic, detail, fmt.Sprint(refusal.Code, " ", refusal.Reason))
	if refusal.Recover {
		c.reopen()
	}
	return false
}

// publish reports whether the message was confirmed, or returns the error that closed the channel.
func (c *client) publish(exchange, key string, m amqp.Publishing) (bool, error) {
	confirmation, err := c.ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	c.d.must(err)
	acked, err := confirmation.WaitContext(c.d.ctx)
	if !acked && c.ch.IsClosed() {
		return false, <-c.closed
	}
	return acked, err
}

// queue declares a durable queue that the test conversation relies on.
func (c *client) queue(name string, arguments amqp.Table) string {
	_, err := c.ch.QueueDeclare(c.d.later("queues", name+c.d.mark), true, false, false, false, arguments)
	c.d.must(err)
	return name + c.d.mark
}

// await gets a message that is on its way to a queue.
func (c *client) await(queue string) amqp.Delivery {
	for ; ; time.Sleep(5 * time.Millisecond) {
		m, ok, err := c.ch.Get(queue, true)
		c.d.must(errors.Join(err, c.d.ctx.Err()))
		if ok {
			return m
		}
	}
}

var (
	queueOptions = []option{
		{"x-max-length", list{2, 3, 3, -1}},
		{"x-max-length-bytes", list{1000, "1"}},
		{"x-overflow", list{"drop-head", "reject-publish", "reject-publish", "nope"}},
		{"x-delivery-limit", list{20, 30, "1"}},
		{"x-message-ttl", list{600000, 700000, -1}},
		{"x-expires", list{600000, 0}},
		{"x-single-active-consumer", list{false}},
		{"x-queue-leader-locator", list{"balanced", "client-local", "nope"}},
		{"x-quorum-initial-group-size", list{1, 3, 0}},
		{"x-dead-letter-strategy", list{"at-most-once", "nope"}},
		{"x-max-age", list{"1h"}},
	}
	policyOptions = []option{
		{"max-length", list{1, 2, 4, -1}},
		{"overflow", list{"drop-head", "reject-publish", "nope"}},
		{"message-ttl", list{600000, "1"}},
		{"delivery-limit", list{25}},
		{"max-age", list{"1D", "soon"}},
	}
)

// policy perhaps sets a policy for a queue that is not declared yet, and returns its definition.
func (d *dialogue) policy(queue string) map[string]any {
	definition := d.some(2, policyOptions)
	to := oneOf(d, "all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges")
	if len(definition) == 0 {
		return nil
	}
	kind := oneOf(d, "policies", "policies", "operator-policies")
	status, err := d.call(d.ctx, http.MethodPut, kind+"/%2F/"+d.later(kind, queue), map[string]any{
		"pattern":    "^" + queue + "$",
		"apply-to":   to,
		"definition": definition,
	})
	d.must(err)
	d.note(kind, fmt.Sprint(to, " ", definition), status)
	return definition
}

// playQueues fills a classic or quorum queue, settles its messages and reads its dead letters.
func playQueues(d *dialogue) {
	c, queue := d.client("guest"), d.later("queues", "q"+d.mark)
	dead, kind := c.queue("dead", nil), oneOf(d, "classic", "quorum", "quorum")
	policy, arguments := d.policy(queue), amqp.Table(d.some(2, queueOptions))
	overflow := cmp.Or(arguments["x-overflow"], policy["overflow"], "drop-head")
	arguments["x-queue-type"] = kind
	detail := fmt.Sprint(arguments)
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", dead
	if _, err := c.ch.QueueDeclare(queue, true, false, false, false, arguments); !c.did("queue.declare", detail, err) {
		return
	}
	change := d.some(1, queueOptions)
	maps.Copy(arguments, change)
	_, err := c.ch.QueueDeclare(queue, true, false, false, false, arguments)
	c.did("queue.declare again", fmt.Sprint(kind, " ", change), err)
	held := 0
	for i := range 1 + d.IntN(4) {
		acked, err := c.publish("", queue, amqp.Publishing{Body: fmt.Append(nil, "m", i), DeliveryMode: 2})
		d.must(err)
		d.note("basic.publish", fmt.Sprint(kind, " ", overflow), acked)
		if acked {
			held++
		}
	}
	for range held - c.settleAll(queue, kind) {
		m := c.await(dead)
		d.note("dead letter", kind, string(m.Body))
		d.deaths(kind, m.Headers)
	}
}

// settleAll gets and settles until a queue is empty, and returns how many messages it acknowledged.
func (c *client) settleAll(queue, kind string) (acknowledged int) {
	for d := c.d; ; {
		m, ok, err := c.ch.Get(queue, false)
		d.must(err)
		if !ok {
			d.note("basic.get", kind, "empty")
			return acknowledged
		}
		d.note("basic.get", kind, fmt.Sprintf("%s redelivered=%v", m.Body, m.Redelivered))
		d.note("x-delivery-count", kind, typed(m.Headers["x-delivery-count"]))
		how := oneOf(d, "basic.ack", "basic.reject", "basic.nack", "basic.reject requeue")
		d.note(how, kind, "sent")
		switch how {
		case "basic.ack":
			acknowledged++
			d.must(m.Ack(false))
		case "basic.nack":
			d.must(m.Nack(false, false))
		default:
			d.must(m.Reject(how != "basic.reject"))
		}
	}
}

// deaths notes the headers of a dead letter.
func (d *dialogue) deaths(kind string, headers amqp.Table) {
	deaths, _ := headers["x-death"].(list)
	for _, death := range deaths {
		if t, ok := death.(amqp.Table); ok {
			t["time"] = t["time"] != nil
		}
	}
	d.note("dead letter's x-delivery-count", kind, typed(headers["x-delivery-count"]))
	delete(headers, "x-delivery-count")
	d.note("dead letter's headers", kind, headers)
}

var streamOptions = []option{
	{"x-max-age", list{"1h", "7D", "soon", 1}},
	{"x-max-length-bytes", list{1 << 30, -1}},
	{"x-stream-max-segment-size-bytes", list{1 << 20, "1"}},
	{"x-stream-filter-size-bytes", list{32, 1}},
	{"x-initial-cluster-size", list{1, 0}},
	{"x-max-length", list{10}},
	{"x-message-ttl", list{1000}},
}

// playStreams fills a stream and reads it from an offset.
func playStreams(d *dialogue) {
	c, stream := d.client("guest"), d.later("queues", "s"+d.mark)
	arguments := amqp.Table(d.some(1, streamOptions))
	durable := d.chance(95)
	autoDelete := d.chance(5)
	arguments["x-queue-type"] = "stream"
	if _, err := c.ch.QueueDeclare(stream, durable, autoDelete, false, false, arguments); !c.did("queue.declare",
		fmt.Sprint(durable, autoDelete, arguments), err) {
		return
	}
	publish := func(body string) {
		_, err := c.publish("", stream, amqp.Publishing{Body: []byte(body), Headers: amqp.Table{"n": int32(len(body))}})
		d.must(err)
	}
	for i := range 3 + d.IntN(3) {
		publish(fmt.Sprint("m", i))
	}
	if d.chance(15) {
		_, err := c.ch.QueuePurge(stream, false)
		c.did("queue.purge", "stream", err)
		return
	}
	offset := oneOf[any](d, "first", "last", "next", 0, 2, int64(1), time.Unix(1, 0).UTC(), "1h", "nope")
	prefetch := oneOf(d, 0, 1, 2, 10, 10, 10)
	noAck := d.chance(5)
	d.must(c.ch.Qos(prefetch, 0, false))
	deliveries, err := c.ch.ConsumeWithContext(d.ctx, stream, "c", noAck, false, false, false, amqp.Table{"x-stream-offset": offset})
	if !c.did("basic.consume", fmt.Sprint("offset ", offset, " prefetch ", prefetch, " no-ack ", noAck), err) {
		return
	}
	publish("end")
	for m := range deliveries {
		d.note("basic.deliver", "stream", fmt.Sprintf("%s %q %v", m.Body, m.RoutingKey, m.Headers))
		if string(m.Body) == "end" {
			return
		}
		d.must(m.Ack(false))
	}
}

// permitted returns a name on which the limited users have a random set of permissions.
func (d *dialogue) permitted(name string) string {
	for _, permission := range []string{"+c", "+w", "+r"} {
		if d.chance(65) {
			name += permission
		}
	}
	return name
}

// playPermissions tries each method as a user who has some of the permissions.
func playPermissions(d *dialogue) {
	owner, user := d.client("guest"), oneOf(d, limited, writer)
	c, q := d.client(user), owner.queue(d.permitted("q"), nil)
	x := d.later("exchanges", d.permitted("x")+d.mark)
	y := d.later("exchanges", d.permitted("y")+d.mark)
	fresh := d.later("queues", d.later("exchanges", d.permitted("new")+d.mark))
	d.must(errors.Join(owner.ch.ExchangeDeclare(x, "topic", true, false, false, false, nil),
		owner.ch.ExchangeDeclare(y, "fanout", true, false, false, false, nil)))
	second := func(_ any, err error) error { return err }
	methods := map[string]func() error{
		"queue.declare": func() error { return second(c.ch.QueueDeclare(q, true, false, false, false, nil)) },
		"queue.declare with dead letters": func() error {
			return second(c.ch.QueueDeclare(fresh, true, false, false, false, amqp.Table{"x-dead-letter-exchange": x}))
		},
		"queue.declare passive": func() error { return second(c.ch.QueueDeclarePassive(q, true, false, false, false, nil)) },
		"queue.bind":            func() error { return c.ch.QueueBind(q, "k", x, false, nil) },
		"queue.unbind":          func() error { return c.ch.QueueUnbind(q, "k", x, nil) },
		"queue.purge":           func() error { return second(c.ch.QueuePurge(q, false)) },
		"queue.delete":          func() error { return second(c.ch.QueueDelete(fresh, false, false, false)) },
		"exchange.declare with alternate": func() error {
			return c.ch.ExchangeDeclare(fresh, "direct", true, false, false, false, amqp.Table{"alternate-exchange": y})
		},
		"exchange.bind":         func() error { return c.ch.ExchangeBind(y, "k", x, false, nil) },
		"exchange.unbind":       func() error { return c.ch.ExchangeUnbind(y, "k", x, false, nil) },
		"exchange.delete":       func() error { return c.ch.ExchangeDelete(fresh, false, false) },
		"basic.publish":         func() error { return second(c.publish(x, "none", amqp.Publishing{})) },
		"basic.publish default": func() error { return second(c.publish("", "none", amqp.Publishing{})) },
		"basic.publish user-id": func() error { return second(c.publish(x, "none", amqp.Publishing{UserId: "guest"})) },
		"basic.get": func() error {
			_, _, err := c.ch.Get(q, true)
			return err
		},
		"basic.consume": func() error { return second(c.ch.Consume(q, "", true, false, false, false, nil)) },
	}
	for range 10 {
		method := oneOf(d, slices.Sorted(maps.Keys(methods))...)
		c.did(method, fmt.Sprint([]string{user, q, x, y, fresh}), methods[method]())
	}
}
