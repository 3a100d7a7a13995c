package streams

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// client is a channel with confirms, for the stream "s".
type client struct {
	*amqp.Channel
	t  *testing.T
	in <-chan amqp.Delivery
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// named are the properties of a client whose session outlives its connection.
func named() amqp.Table { return amqp.Table{"x-session-id": "reader", "x-session-expiry": "300"} }

func connect(t *testing.T, url string, properties amqp.Table) *client {
	t.Helper()
	var ch *amqp.Channel
	harness.Eventually(t, func(context.Context) error { // a cluster that has just lost a node may turn clients away
		conn, err := amqp.DialConfig(url, amqp.Config{Properties: properties})
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = conn.CloseDeadline(time.Now()) })
		if ch, err = conn.Channel(); err != nil {
			return err
		}
		return ch.Confirm(false)
	})
	return &client{Channel: ch, t: t}
}

func (c *client) declare(more amqp.Table) error {
	arguments := amqp.Table{"x-queue-type": "stream"}
	maps.Copy(arguments, more)
	_, err := c.QueueDeclare("s", true, false, false, false, arguments)
	return err
}

// filled declares the stream, and publishes the numbers below n.
func filled(t *testing.T, url string, n int) *client {
	t.Helper()
	c := connect(t, url, nil)
	must(t, c.declare(nil))
	c.fill(0, n, number)
	return c
}

// number returns a message whose body is i, and whose filter value is the last two digits of i.
func number(i int) amqp.Publishing {
	return amqp.Publishing{Body: fmt.Append(nil, i), Headers: amqp.Table{"x-stream-filter-value": fmt.Sprint(i % 100)}}
}

// fill publishes messages, and waits until they are confirmed.
func (c *client) fill(from, to int, message func(int) amqp.Publishing) {
	c.t.Helper()
	for i := from; i < to; i++ {
		confirm, err := c.PublishWithDeferredConfirm("", "s", false, false, message(i))
		must(c.t, err)
		if i == to-1 && !confirm.Wait() {
			c.t.Fatalf("message %d is not confirmed", i)
		}
	}
}

func from(offset any) amqp.Table { return amqp.Table{"x-stream-offset": offset} }

func (c *client) read(arguments amqp.Table) *client {
	c.t.Helper()
	must(c.t, c.Qos(2000, 0, false))
	var err error
	c.in, err = c.Consume("s", "reader", false, false, false, false, arguments)
	must(c.t, err)
	return c
}

// want checks that the next deliveries have the numbers from to to-1, and returns the last
// delivery.
func (c *client) want(from, to int) (d amqp.Delivery) {
	c.t.Helper()
	for i := from; i < to; i++ {
		select {
		case d = <-c.in:
			if string(d.Body) != fmt.Sprint(i) {
				c.t.Fatalf("got %q, want %d", d.Body, i)
			}
		case <-time.After(timeout):
			c.t.Fatalf("%d does not come", i)
		}
	}
	return d
}

// awaitProgress waits until a node lists the only reader as having settled all before an offset.
func awaitProgress(t *testing.T, n *harness.Node, offset int) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		var list []struct{ Offset int }
		if err := n.Get(t.Context(), "/api/consumers", &list); err != nil || len(list) != 1 || list[0].Offset != offset {
			return fmt.Errorf("the readers are at %v (%v), want one at %d", list, err, offset)
		}
		return nil
	})
}
