package upgrade

import (
	"errors"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Sidecars run on the applications' hosts, so they are upgraded before or after the nodes.
func TestASidecarHidesTheDeathOfANodeOfAnotherVersion(t *testing.T) {
	r := Previous(t)
	t.Run("sidecar of "+r.Version, func(t *testing.T) { killBehindSidecar(t, r.Binary(t), harness.Binary(t)) })
	t.Run("nodes of "+r.Version, func(t *testing.T) { killBehindSidecar(t, harness.Binary(t), r.Binary(t)) })
}

func startSidecarOf(t *testing.T, binary, to string) *harness.Node {
	sidecar := harness.StartSidecar(t, to)
	sidecar.Kill9()
	sidecar.SetBinary(binary)
	must(t, errors.Join(sidecar.Start(), sidecar.WaitReady(t.Context())))
	return sidecar
}

// killBehindSidecar kills each node in turn, so one of them has the connection. The client never reconnects.
func killBehindSidecar(t *testing.T, sidecarBinary, nodeBinary string) {
	const queue, perNode = "work", 100
	c := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Binary: nodeBinary})
	for _, n := range c.Members() {
		awaitAllRunning(t, n)
	}
	ch := channelOf(t, startSidecarOf(t, sidecarBinary, c.Node(1).AMQP))
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, errors.Join(err, ch.Confirm(false)))
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, perNode))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must(t, err)
	var sent, received uint64
	send := func(count int) {
		for range count {
			sent++
			must(t, ch.Publish("", queue, false, false, identified(strconv.FormatUint(sent, 10))))
		}
	}
	receive := func(count int) {
		for range count {
			received++
			expectOnce(t, received, confirms, deliveries)
		}
	}
	for _, n := range c.Members() {
		send(perNode / 2)
		receive(1) // this delivery is acknowledged only after the node's death
		n.Kill9()
		send(perNode / 2)
		receive(perNode - 1)
		must(t, errors.Join(ch.Ack(received, true), n.Start(), n.WaitReady(t.Context())))
		awaitAllRunning(t, n)
	}
	must(t, ch.Close())
	if left, err := getBodies(channelOf(t, c.Node(1)), queue); err != nil || len(left) > 0 {
		t.Errorf("the queue still has %q: %v", left, err)
	}
}

// expectOnce requires that the next confirm and the next delivery are the first ones of the numbered message.
func expectOnce(t *testing.T, number uint64, confirms <-chan amqp.Confirmation, deliveries <-chan amqp.Delivery) {
	t.Helper()
	d, err := next(deliveries)
	must(t, err)
	if d.DeliveryTag != number || d.MessageId != strconv.FormatUint(number, 10) || d.Redelivered {
		t.Fatalf("want message %d, got %q with the tag %d, redelivered: %v", number, d.MessageId, d.DeliveryTag, d.Redelivered)
	}
	select {
	case c := <-confirms:
		if c.DeliveryTag != number || !c.Ack {
			t.Fatalf("want the confirm of message %d, got %+v", number, c)
		}
	case <-time.After(harness.Timeout):
		t.Fatalf("message %d was not confirmed", number)
	}
}
