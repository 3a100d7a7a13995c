//go:build interop

package soak

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// startCareless runs two applications that never reconnect and set no message ids, each behind a sidecar.
// One has a durable queue, and the other an exclusive one. finish stops them.
func (r *rig) startCareless() (finish func()) {
	ctx, stop := context.WithCancel(r.t.Context())
	results := make(chan error, 2)
	for i, queue := range []string{"careless", ""} {
		sidecar := harness.StartSidecar(r.t, "amqps://"+r.home.ports[1+i]["amqps"], "--tls-ca", r.certificates.caFile)
		ch := r.openChannel(sidecar)
		q, err := ch.QueueDeclare(queue, queue != "", false, queue == "", false, nil)
		must(r.t, err)
		go func() { results <- runCareless(ctx, ch, q.Name) }()
	}
	return func() {
		stop()
		if err := errors.Join(<-results, <-results); err != nil {
			r.t.Errorf("a client behind a sidecar has noticed a fault: %v", err)
		}
	}
}

// openChannel returns a channel whose connection lasts until the test ends.
func (r *rig) openChannel(n *harness.Node) *amqp091.Channel {
	conn, err := amqp091.Dial(n.URL())
	must(r.t, err)
	r.t.Cleanup(func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	ch, err := conn.Channel()
	must(r.t, err)
	return ch
}

// runCareless publishes numbers without confirms, and requires each once and in order. Some deliveries
// are always unacknowledged.
func runCareless(ctx context.Context, ch *amqp091.Channel, queue string) error {
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	for number := 0; err == nil && tick(ctx); number++ {
		body := strconv.Itoa(number)
		if err := ch.Publish("", queue, false, false, amqp091.Publishing{Body: []byte(body)}); err != nil {
			return err
		}
		var d amqp091.Delivery
		if d, err = expect(deliveries, body); err == nil && d.DeliveryTag > prefetch {
			err = ch.Ack(d.DeliveryTag-prefetch, false)
		}
	}
	return err
}

// expect returns the next delivery, which must have a certain body.
func expect(deliveries <-chan amqp091.Delivery, body string) (amqp091.Delivery, error) {
	select {
	case d, open := <-deliveries:
		if !open {
			return d, fmt.Errorf("%s: the channel was closed before message %s", time.Now().Format(time.TimeOnly), body)
		}
		if string(d.Body) != body {
			return d, fmt.Errorf("%s: got message %s, want %s", time.Now().Format(time.TimeOnly), d.Body, body)
		}
		return d, nil
	case <-time.After(recoveryTimeout):
		return amqp091.Delivery{}, fmt.Errorf("message %s has not arrived", body)
	}
}
