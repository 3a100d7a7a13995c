package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// TestOneMessageIsRepairedAmongMany removes the middle one of a queue's messages, and cancels the middle
// one of as many delayed messages, each by its id. It measures how long that takes, and the confirms of
// another client in the same vhost meanwhile. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run RepairedAmongMany -count=1 -v -args -measure -messages=1000000
func TestOneMessageIsRepairedAmongMany(t *testing.T) {
	b := backlog{load: load{name: "repair", nodes: 1, queues: 1, bytes: 100, window: 5000, rate: 1000}, length: 1000}
	b.span = 100 * time.Millisecond
	if *measuring {
		b.length = int64(*messages)
		b.span = 5 * time.Second
	}
	c := nodes{Cluster: harness.Start(t, harness.Options{Direct: true})}
	b.broker = c
	must(t, b.arrange(b.url(), b.declare))
	must(t, b.arrange(b.url(), func(ch *amqp.Channel) error { return fillWithIDs(ch, int(b.length)) }))
	b.publish(t, b.rate) // lets the node finish its checkpoints
	_, alone := b.publish(t, b.rate)
	t.Logf("confirms before: %v", alone)
	middle := fmt.Sprint(b.length / 2)
	for _, command := range [][]string{{"messages", "delete", "haystack"}, {"delayed", "cancel"}} {
		m := newMeter()
		m.Sampling.Store(true)
		stop := drive(t, func(ctx context.Context) { libProduce(ctx, b.load, m, b.url(), b.names()) })
		began := time.Now()
		out, err := c.Node(1).Command(t.Context(), append(command, "--id", middle, "--yes")...)
		took := time.Since(began)
		must(t, m.hold(b.span/5))
		during, _ := m.latencies()
		stop()
		t.Logf("%s\nin %.1f s\nconfirms during: %v, at most %v", out, took.Seconds(), during, slices.Max(append(during.samples, 0)))
		if err != nil || !strings.Contains(out, " 1 message.") {
			t.Errorf("%s has not acted on one message: %v", command, err)
		}
	}
}

// fillWithIDs publishes n messages to the queue haystack, and n to a delayed exchange.
func fillWithIDs(ch *amqp.Channel, n int) error {
	arguments := amqp.Table{"x-delayed-type": "fanout"}
	if err := ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, arguments); err != nil {
		return err
	}
	m := amqp.Publishing{Body: make([]byte, 100), Headers: amqp.Table{"x-delay": int32(24 * time.Hour / time.Millisecond)}}
	_, err := ch.QueueDeclare("haystack", true, false, false, false, nil)
	for i := 0; i < 2*n && err == nil; i++ {
		m.MessageId = fmt.Sprint(i % n)
		err = ch.Publish([]string{"", "later"}[i/n], "haystack", false, false, m)
	}
	if err == nil {
		_, err = ch.QueueDeclare("last", true, false, false, false, nil) // its reply follows the publishes
	}
	return err
}
