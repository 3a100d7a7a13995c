package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// WithChannel runs f on a channel of a new connection.
func WithChannel(url string, f func(*amqp.Channel) error) error {
	conn, err := Dial(url, amqp.Config{Properties: amqp.Table{"connection_name": "understudy command line"}})
	if err != nil {
		return err
	}
	return conn.withChannel(f)
}

// withChannel runs f on a new channel, and then ends the connection.
func (c *Connection) withChannel(f func(*amqp.Channel) error) (err error) {
	defer func() { err = c.End(err) }()
	ch, err := c.Channel()
	if err != nil {
		return fmt.Errorf("open a channel: %w", err)
	}
	return plain(f(ch))
}

// plain replaces the client library's wrapper in an error's text by the reply code and reason.
func plain(err error) error {
	if e, ok := errors.AsType[*amqp.Error](err); ok && e != nil {
		return errors.New(strings.Replace(err.Error(), e.Error(), fmt.Sprint(e.Code, " ", e.Reason), 1))
	}
	return err
}

// Publish publishes with the mandatory flag and waits for the confirm. The broker returns an
// unroutable message before it confirms it.
func Publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, m)
	if err != nil {
		return err
	}
	select {
	case <-confirm.Done():
	case err := <-closed:
		return fmt.Errorf("not confirmed: %w", err)
	case <-time.After(ConfirmTimeout):
		return fmt.Errorf("the message was %w, but may still be stored: run understudy problems for the cause", ErrUnconfirmed)
	}
	select {
	case r := <-returned:
		if exchange == "" {
			return fmt.Errorf("the message was returned: %s: there is no queue %q in this vhost; see understudy queues list",
				r.ReplyText, key)
		}
		return fmt.Errorf("the message was returned: %s (exchange %q, routing key %q): check the bindings",
			r.ReplyText, r.Exchange, r.RoutingKey)
	default:
	}
	if !confirm.Acked() {
		if ch.IsClosed() { // the client library also reports a closed channel as a nack
			return fmt.Errorf("not confirmed: %w", ended(closed))
		}
		return errors.New("a queue rejected the message (nack): check its length limit")
	}
	return nil
}

// Handler processes a message. After an error the message is not acknowledged.
type Handler func(*amqp.Delivery) error

// Get fetches up to count messages and passes each to handle. It then acknowledges them all, or
// requeues them if requeue is set.
func Get(ch *amqp.Channel, queue string, count int, requeue bool, handle Handler) error {
	var last *amqp.Delivery
	for range count {
		d, ok, err := ch.Get(queue, false)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		if err := handle(&d); err != nil {
			return err
		}
		last = &d
	}
	if last == nil {
		return nil
	}
	if requeue {
		if err := last.Nack(true, true); err != nil {
			return err
		}
	} else if err := last.Ack(true); err != nil {
		return err
	}
	return ch.Close() // the reply shows that the acknowledgements are committed
}

// Consume passes each delivery to handle and then acknowledges it. It returns after count messages
// (0 means no limit), when ctx ends, or with an error when the broker ends the consumer.
func Consume(ctx context.Context, ch *amqp.Channel, queue string, arguments amqp.Table, count int, handle Handler) error {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, arguments)
	if err != nil {
		return err
	}
	for n := 0; count == 0 || n < count; n++ {
		d, ok := <-deliveries
		if !ok && ctx.Err() != nil {
			break
		}
		if !ok {
			return ended(closed)
		}
		if err := handle(&d); err != nil {
			return err
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return ch.Close()
}

// ended returns the reason why deliveries stopped. The client library reports a closed channel
// before it ends the deliveries.
func ended(closed <-chan *amqp.Error) error {
	select {
	case err := <-closed:
		if err != nil {
			return err
		}
		return errors.New("the broker closed the channel")
	default:
		return errors.New("the broker cancelled the consumer: its queue was deleted")
	}
}
