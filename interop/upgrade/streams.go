package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	stream         = "journal"
	streamMessages = 3
	shovel         = `{"value":{"src-uri":"amqp://","src-queue":"shovel-in","dest-uri":"amqp://","dest-queue":"shovel-out"}}`
)

// hasStreams reports whether the release has feature level 2, with streams and shovels.
func (r Release) hasStreams() bool { return r.Version != "0.1.0" }

// addStreamAndShovel adds a stream with a policy, and a shovel that has moved one message.
func addStreamAndShovel(ctx context.Context, n *harness.Node, conn *amqp.Connection) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	for name, kind := range map[string]string{stream: "stream", "shovel-in": "classic", "shovel-out": "classic"} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			return err
		}
	}
	for i := range streamMessages {
		if err := publish(ch, "", stream, amqp.Publishing{Body: fmt.Append(nil, "event ", i)}); err != nil {
			return err
		}
	}
	return errors.Join(
		n.Put(ctx, "/api/policies/%2F/journal",
			`{"pattern":"^journal$","definition":{"max-length-bytes":1000000000},"apply-to":"streams"}`),
		n.Put(ctx, "/api/parameters/shovel/%2F/mover", shovel),
		shovelOne(ctx, n, ch, 1),
	)
}

// shovelOne publishes to the shovel's source and waits until its destination holds total messages.
func shovelOne(ctx context.Context, n *harness.Node, ch *amqp.Channel, total int64) error {
	if err := publish(ch, "", "shovel-in", amqp.Publishing{Body: fmt.Append(nil, "shovelled ", total)}); err != nil {
		return err
	}
	return harness.Await(harness.Timeout, func(context.Context) error {
		in, err1 := n.Queue(ctx, "shovel-in")
		out, err2 := n.Queue(ctx, "shovel-out")
		if err := errors.Join(err1, err2); err != nil || in.Messages != 0 || out.Messages != total {
			return fmt.Errorf("the shovel's source has %d messages, its destination %d of %d: %w", in.Messages, out.Messages, total, err)
		}
		return nil
	})
}

// useStreamAndShovel has the shovel move another message, appends to the stream and reads it whole.
func useStreamAndShovel(ctx context.Context, n *harness.Node, conn *amqp.Connection, tell func(string, ...any)) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := errors.Join(shovelOne(ctx, n, ch, 2), publish(ch, "", stream, amqp.Publishing{Body: []byte("appended")}),
		ch.Qos(10, 0, false)); err != nil {
		return err
	}
	events, err := ch.Consume(stream, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		return err
	}
	for range streamMessages + 1 {
		select {
		case d := <-events:
			tell("stream %s: %v %s", stream, d.Headers["x-stream-offset"], d.Body)
		case <-time.After(harness.Timeout):
			return errors.New("the stream delivers too few messages")
		}
	}
	return ch.Close()
}
