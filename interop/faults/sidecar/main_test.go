//go:build interop

package sidecar

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const queue = "jobs"

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forEach runs a step for each of count clients, up to 50 at a time.
func forEach(t *testing.T, count int, step func(i int) error) {
	t.Helper()
	var steps errgroup.Group
	steps.SetLimit(50)
	for i := range count {
		steps.Go(func() error { return step(i) })
	}
	must(t, steps.Wait())
}

// connect returns a channel of each of count connections, which end with the process that they lead to.
func connect(t *testing.T, to *harness.Node, count int, config amqp.Config) []*amqp.Channel {
	t.Helper()
	channels := make([]*amqp.Channel, count)
	forEach(t, count, func(i int) error {
		conn, err := amqp.DialConfig(to.URL(), config)
		if err == nil {
			channels[i], err = conn.Channel()
		}
		return err
	})
	return channels
}

// fill declares the queue, and publishes count messages to it.
func fill(t *testing.T, n *harness.Node, count, size int) {
	t.Helper()
	ch := connect(t, n, 1, amqp.Config{})[0]
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	message := amqp.Publishing{Body: make([]byte, size)}
	for range count {
		must(t, ch.Publish("", queue, false, false, message))
	}
	awaitMessages(t, n, count)
}

func awaitMessages(t *testing.T, n *harness.Node, count int) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := n.Queue(ctx, queue)
		if err == nil && q.Messages != int64(count) {
			return fmt.Errorf("the queue has %d messages, want %d", q.Messages, count)
		}
		return err
	})
}

func receive(deliveries <-chan amqp.Delivery) (amqp.Delivery, error) {
	select {
	case d, open := <-deliveries:
		if !open {
			return d, amqp.ErrClosed
		}
		return d, nil
	case <-time.After(harness.Timeout):
		return amqp.Delivery{}, errors.New("no message has arrived")
	}
}

func metric(t *testing.T, sidecar *harness.Node, name string) int {
	t.Helper()
	metrics, err := sidecar.Metrics(t.Context())
	must(t, err)
	value, found := metrics["understudy_sidecar_"+name]
	if !found {
		t.Fatalf("the sidecar has no metric %s", name)
	}
	return int(value)
}

// wantProtected requires that the sidecar has count protected connections, and has lost none.
func wantProtected(t *testing.T, sidecar *harness.Node, count int) {
	t.Helper()
	protected, lost := metric(t, sidecar, "protected_connections"), metric(t, sidecar, "lost_connections_total")
	if protected != count || lost > 0 {
		t.Fatalf("%d of %d connections are protected, and %d were lost", protected, count, lost)
	}
}
