//go:build interop

package compatibility

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// client is a connection of AMQP 0-9-1 that keeps a transcript. After an error, its methods do
// nothing until result is called.
type client struct {
	*run
	user, vhost string
	properties  amqp.Table
	conn        *amqp.Connection
	ch          *amqp.Channel
	err         error
	said        []string
}

// client returns a client that connects when it is first used. A user's password is the user's name.
func (r *run) client(user, vhost string) *client { return &client{run: r, user: user, vhost: vhost} }

// do runs a step, on a new channel or connection if the last one is closed.
func (c *client) do(step func(ch *amqp.Channel) error) *client {
	if c.err == nil && (c.conn == nil || c.conn.IsClosed()) {
		address := fmt.Sprintf("amqp://%s:%[1]s@%s/%s", c.user, cmp.Or(c.sidecar, c.node.AMQP), url.PathEscape(c.vhost))
		c.conn, c.err = amqp.DialConfig(address, amqp.Config{Properties: c.properties})
		c.ch = nil
	}
	if c.err == nil && (c.ch == nil || c.ch.IsClosed()) {
		c.ch, c.err = c.conn.Channel()
	}
	if c.err == nil {
		c.err = step(c.ch)
	}
	return c
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close() // the broker may have closed it
	}
}

func (c *client) say(values ...any) *client {
	if c.err == nil {
		c.said = append(c.said, strings.TrimSpace(fmt.Sprintln(values...)))
	}
	return c
}

// result returns the transcript, which ends with "ok" or a reply code, and begins a new one.
func (c *client) result() string {
	end := "ok"
	if refusal := new(amqp.Error); errors.As(c.err, &refusal) {
		end = fmt.Sprint(refusal.Code)
		if !refusal.Recover {
			c.close()
		}
	} else if c.err != nil {
		c.Fatalf("%s: after %q: %v", c.program, c.said, c.err)
	}
	text := strings.Join(append(c.said, end), "; ")
	c.said, c.err = nil, nil
	return text
}

func errorOf[T any](_ T, err error) error { return err }

func (c *client) queue(name string, arguments amqp.Table) *client {
	return c.do(func(ch *amqp.Channel) error {
		return errorOf(ch.QueueDeclare(name, true, false, false, false, arguments))
	})
}

func (c *client) exchange(name, kind string, arguments amqp.Table) *client {
	return c.do(func(ch *amqp.Channel) error {
		return ch.ExchangeDeclare(name, kind, true, false, false, false, arguments)
	})
}

func (c *client) bind(queue, key, exchange string, arguments amqp.Table) *client {
	return c.do(func(ch *amqp.Channel) error { return ch.QueueBind(queue, key, exchange, false, arguments) })
}

// consume starts a consumer, and cancels it.
func (c *client) consume(queue string, arguments amqp.Table) *client {
	c.do(func(ch *amqp.Channel) error { return ch.Qos(1, 0, false) })
	c.do(func(ch *amqp.Channel) error {
		return errorOf(ch.Consume(queue, "c", false, false, false, false, arguments))
	})
	return c.do(func(ch *amqp.Channel) error { return ch.Cancel("c", false) })
}

// send publishes a message and waits for its confirm. The transcript shows only a nack.
func (c *client) send(exchange, key string, m amqp.Publishing) *client {
	return c.do(func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		switch {
		case err != nil || confirm.Wait():
			return err
		case ch.IsClosed():
			return <-closed
		}
		c.say("nack")
		return nil
	})
}

// publish sends messages with the given bodies.
func (c *client) publish(exchange, key string, bodies ...string) *client {
	for _, body := range bodies {
		c.send(exchange, key, amqp.Publishing{Body: []byte(body)})
	}
	return c
}

// take waits for a message, and passes it to a step.
func (c *client) take(queue string, step func(amqp.Delivery) error) *client {
	return c.do(func(ch *amqp.Channel) error {
		var m amqp.Delivery
		var refusal error
		err := harness.Await(harness.Timeout, func(context.Context) error {
			var found bool
			m, found, refusal = ch.Get(queue, false)
			if !found && refusal == nil {
				return fmt.Errorf("%s is empty", queue)
			}
			return nil
		})
		if err := errors.Join(err, refusal); err != nil {
			return err
		}
		return step(m)
	})
}

// drain empties queues, and adds their bodies to the transcript.
func (c *client) drain(queues ...string) *client {
	for _, queue := range queues {
		c.do(func(ch *amqp.Channel) error {
			bodies := []any{queue + ":"}
			m, found, err := ch.Get(queue, true)
			for ; found; m, found, err = ch.Get(queue, true) {
				bodies = append(bodies, string(m.Body))
			}
			if err == nil {
				c.say(bodies...)
			}
			return err
		})
	}
	return c
}

// inVhost runs a step with a client in a vhost of its own.
func (r *run) inVhost(step func(c *client)) {
	const vhost = "scratch"
	r.must(harness.MakeVhost("http://"+r.node.Admin, vhost))
	c := r.client("guest", vhost)
	step(c)
	c.close()
	r.call("DELETE", "vhosts/"+vhost, "")
}
