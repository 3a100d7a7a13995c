package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	held              = 10 // deliveries that a holder keeps over the switch
	exclusiveMessages = 5
	holderTimeout     = 2 * time.Minute
)

// holder is a client that keeps deliveries unsettled while the standby takes over, and has an
// exclusive queue.
type holder struct {
	client
	conn *amqp.Connection // nil if the holder disconnects before the switch
	ids  []string
}

// begin publishes to a queue, takes some deliveries of it and keeps them.
func (h *holder) begin(ctx context.Context, stays bool) error {
	conn, ch, _, err := h.dial(ctx)
	if err != nil {
		return err
	}
	if err := h.fill(ctx, ch); err != nil {
		return errors.Join(err, conn.CloseDeadline(time.Now()))
	}
	if stays {
		h.conn = conn
	} else {
		drop(conn)
	}
	return nil
}

func (h *holder) fill(ctx context.Context, ch *amqp.Channel) error {
	if _, err := ch.QueueDeclare("held", true, false, false, false, nil); err != nil {
		return err
	}
	if _, err := ch.QueueDeclare("mine", false, false, true, false, nil); err != nil {
		return err
	}
	for i := range 2 * held {
		m := amqp.Publishing{MessageId: heldID(i), Body: []byte("x")}
		if err := ch.PublishWithContext(ctx, "", "held", true, false, m); err != nil {
			return err
		}
	}
	for range exclusiveMessages {
		if err := ch.PublishWithContext(ctx, "", "mine", true, false, amqp.Publishing{Body: []byte("y")}); err != nil {
			return err
		}
	}
	in, err := hold(ch)
	if err != nil {
		return err
	}
	for i := range held {
		d, err := next(in)
		if err != nil {
			return fmt.Errorf("%d of %d deliveries came to be held: %w", i, held, err)
		}
		h.ids = append(h.ids, d.MessageId)
	}
	return nil
}

func heldID(i int) string { return fmt.Sprint("held-", i) }

// hold starts a consumer with a small prefetch on the queue "held".
func hold(ch *amqp.Channel) (<-chan amqp.Delivery, error) {
	if err := ch.Qos(held, 0, false); err != nil {
		return nil, err
	}
	return ch.Consume("held", "holder", false, false, false, false, nil)
}

func next(in <-chan amqp.Delivery) (amqp.Delivery, error) {
	select {
	case d, ok := <-in:
		if !ok {
			return d, errors.New("the channel was closed")
		}
		return d, nil
	case <-time.After(holderTimeout):
		return amqp.Delivery{}, fmt.Errorf("none came for %v", holderTimeout)
	}
}

// finish checks that the session still owns its deliveries: each is redelivered, and its ack makes
// room for the next message. It returns once the acks are committed.
func (h *holder) finish(ctx context.Context) error {
	if h.conn != nil {
		drop(h.conn)
	}
	conn, ch, at, err := h.dial(ctx)
	if err != nil {
		return err
	}
	defer drop(conn)
	if at.source {
		return fmt.Errorf("node %d of the source let a holder in after the switch", at.node)
	}
	in, err := hold(ch)
	if err != nil {
		return fmt.Errorf("consuming what is held: %w", err)
	}
	for i := range 2 * held {
		d, err := next(in)
		if err != nil {
			return fmt.Errorf("delivery %d of what is held: %w", i, err)
		}
		again := i < held
		want := heldID(i)
		if again {
			want = h.ids[i]
		}
		if d.MessageId != want || d.Redelivered != again {
			return fmt.Errorf("delivery %d of what is held is %s (redelivered %v), not %s (%v)", i, d.MessageId, d.Redelivered, want, again)
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	n, err := ch.QueuePurge("mine", false)
	if err != nil {
		return fmt.Errorf("the exclusive queue: %w", err)
	}
	if n != exclusiveMessages {
		return fmt.Errorf("the exclusive queue had %d of %d messages", n, exclusiveMessages)
	}
	return nil
}
