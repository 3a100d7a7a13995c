package memory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// timeout bounds each activity.
const timeout = 20 * time.Minute

// backlog is the clients' side of a test, at any broker.
type backlog struct {
	kind
	url       string
	confirmed int
}

// channel calls f on a connection of its own.
func (b *backlog) channel(f func(*amqp.Channel) error) error {
	c, err := amqp.Dial(b.url)
	if err != nil {
		return err
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	return f(ch)
}

func (b *backlog) declare(ch *amqp.Channel) error {
	exchangeType, exchangeArguments := "topic", amqp.Table{}
	if b.fanout {
		exchangeType = "fanout"
	}
	if b.delay > 0 {
		exchangeType, exchangeArguments = "x-delayed-message", amqp.Table{"x-delayed-type": exchangeType}
	}
	err := ch.ExchangeDeclare("in", exchangeType, true, false, false, false, exchangeArguments)
	queue := func(name, exchange, key string, arguments amqp.Table) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
		return errors.Join(err, ch.QueueBind(name, key, exchange, false, nil))
	}
	for q := range queues {
		arguments := amqp.Table{}
		maps.Copy(arguments, b.arguments)
		if b.deadLetters {
			arguments["x-dead-letter-exchange"] = deadName(q)
		}
		err = errors.Join(err, ch.ExchangeDeclare(deadName(q), "fanout", true, false, false, false, nil),
			queue(deadName(q), deadName(q), "", nil), queue(queueName(q), "in", fmt.Sprint(q, ".#"), arguments))
	}
	return errors.Join(err, queue("other", "amq.direct", "", nil))
}

// fill publishes a number of messages, or fewer if the broker blocks the publisher.
func (b *backlog) fill(messages int) (err error) {
	if err := b.channel(b.declare); err != nil {
		return err
	}
	b.confirmed, err = b.publish(messages, keys, b.block().from)
	return err
}

// publish sends messages in blocks of a size, until all are confirmed or the publisher is blocked.
func (b *backlog) publish(messages, size int, block func(first int) []byte) (confirmed int, err error) {
	const window = 8 // blocks
	capabilities := rawclient.Table{"capabilities": rawclient.Table{"connection.blocked": true}}
	f, err := rawclient.DialFrames(b.url, rawclient.Handshake{Properties: capabilities})
	if err != nil {
		return 0, err
	}
	defer f.Close()
	f.Timeout = harness.Timeout
	for _, method := range []string{"channel.open", "confirm.select"} {
		if _, err := f.Call(method+"-ok", 1, method); err != nil {
			return 0, err
		}
	}
	due := make(chan int, window)
	defer close(due)
	go func() {
		for first := range due {
			_ = f.Write(block(first)) // the reader also sees a failure
		}
	}()
	for sent := 0; confirmed < messages; {
		for ; sent < messages && sent < confirmed+(window-1)*size; sent += size {
			due <- sent
		}
		switch e, err := f.Next(); {
		case err != nil || e.Name == "connection.blocked":
			return confirmed, err
		case e.Name != "basic.ack":
			return confirmed, fmt.Errorf("the publisher got %v", e)
		default:
			confirmed = max(confirmed, int(e.Number(0)))
		}
	}
	return confirmed, nil
}

// drainer checks that a queue delivers every confirmed message once, and in order.
type drainer struct {
	*backlog
	queue    int
	received [keys]int // for each key
	last     int
	missing  int
	wrong    error
}

// drain consumes the messages of queue q from the queue with a name. It survives restarts.
func (b *backlog) drain(q int, name string) error {
	d := drainer{backlog: b, queue: q, missing: (b.confirmed + queues - 1 - q) / queues}
	if b.fanout {
		d.missing = b.confirmed
	}
	err := harness.Await(timeout, func(context.Context) error { return d.consume(name) })
	if err = errors.Join(err, d.wrong); err != nil {
		return fmt.Errorf("%s, with %d messages missing: %w", name, d.missing, err)
	}
	return nil
}

func (d *drainer) consume(name string) error {
	c, err := rawclient.Dial(d.url)
	if err != nil {
		return err
	}
	defer c.Close()
	idle := time.AfterFunc(harness.Timeout, func() { _ = c.Close() })
	defer idle.Stop()
	err = c.Consume(name, 4000)
	for err == nil && d.missing > 0 && d.wrong == nil {
		var m rawclient.Delivery
		if m, err = c.Next(); err != nil {
			break
		}
		d.wrong = d.take(m)
		if m.Tag%1000 == 0 || d.missing == 0 || !c.Pending() {
			idle.Reset(harness.Timeout)
			c.Ack(m.Tag, true)
			err = c.Flush()
		}
	}
	if !idle.Stop() {
		d.wrong = errors.New("the deliveries have stopped")
	}
	if d.wrong != nil {
		return nil
	}
	return err
}

func (d *drainer) take(m rawclient.Delivery) error {
	n, err := strconv.Atoi(string(bytes.TrimPrefix(m.Body, []byte(bodyPrefix))))
	switch {
	case err != nil || (!d.fanout && n%queues != d.queue):
		return fmt.Errorf("a foreign message %q", m.Body)
	case m.Redelivered && n/keys < d.received[n%keys]:
		return nil
	case n/keys != d.received[n%keys] || (!d.unordered && n < d.last):
		return fmt.Errorf("message %d follows %d, and %d with its key", n, d.last, d.received[n%keys])
	}
	d.received[n%keys]++
	d.last = n
	if n < d.confirmed {
		d.missing--
	}
	return nil
}
