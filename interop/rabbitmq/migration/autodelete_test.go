//go:build interop

package migration

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// subscribe consumes from a durable auto-delete queue, and returns the connection too.
func (p *pair) subscribe(uri string) (*amqp.Connection, <-chan amqp.Delivery) {
	conn, err := amqp.Dial(uri)
	p.must(err)
	p.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	p.must(err)
	_, err = ch.QueueDeclare("news", true, true, false, false, nil)
	p.must(err)
	p.must(ch.QueueBind("news", "news", "amq.direct", false, nil))
	in, err := ch.Consume("news", "", true, false, false, false, nil)
	p.must(err)
	return conn, in
}

// awaitConsumers waits until the subscriber's queue has a binding at RabbitMQ, and so many consumers.
func (p *pair) awaitConsumers(n int) {
	harness.Eventually(p.t, func(context.Context) error {
		return connected(p.there, func(ch *amqp.Channel) error {
			q, err := ch.QueueDeclarePassive("news", true, true, false, false, nil)
			bindings := p.askRabbitMQ("GET", "/api/bindings/"+p.vhost, "")
			if err == nil && (q.Consumers != n || !strings.Contains(bindings, "amq.direct")) {
				return fmt.Errorf("the queue has %d consumers, and the bindings are %s", q.Consumers, bindings)
			}
			return err
		})
	})
}

func (p *pair) expectBacklog(in <-chan amqp.Delivery) {
	begun := time.Now()
	for i := range backlog {
		d, err := receive(in)
		for strings.HasPrefix(d.MessageId, "rolling") { // a duplicate from before the kill
			d, err = receive(in)
		}
		if err != nil || d.MessageId != fmt.Sprint(i) || d.RoutingKey != "news" {
			p.t.Fatalf("message %d has the id %q and the key %q: %v", i, d.MessageId, d.RoutingKey, err)
		}
	}
	p.t.Logf("%d messages took %v", backlog, time.Since(begun))
}

// publishDuring publishes at RabbitMQ while event runs, and returns the ids of the confirmed messages.
func (p *pair) publishDuring(event func()) map[string]bool {
	ctx, stop := context.WithCancel(p.t.Context())
	defer stop()
	confirmed, ended := map[string]bool{}, make(chan error, 1)
	go func() {
		ended <- connected(p.there, func(ch *amqp.Channel) error {
			for i := 0; ctx.Err() == nil; i++ {
				// RabbitMQ may refuse a publish that meets the deletion of its queue.
				if id := fmt.Sprint("rolling ", i); publish(ch, "amq.direct", "news", amqp.Publishing{MessageId: id}) == nil {
					confirmed[id] = true
				}
			}
			return nil
		})
	}()
	event()
	stop()
	p.must(<-ended)
	p.t.Logf("%d messages were confirmed during the move", len(confirmed))
	return confirmed
}

func (p *pair) expectAll(in <-chan amqp.Delivery, missing map[string]bool) {
	for len(missing) > 0 {
		d, err := receive(in)
		if err != nil {
			p.t.Fatalf("%d messages are lost: %v", len(missing), missing)
		}
		delete(missing, d.MessageId)
	}
}

// becomeLastConsumer moves the subscriber here in a rolling deployment. Publishes by the default exchange keep the
// migration a consumer at RabbitMQ for some seconds.
func (p *pair) becomeLastConsumer() <-chan amqp.Delivery {
	former, _ := p.subscribe(p.there)
	_, in := p.subscribe(p.here)
	p.migrate("start")
	p.awaitConsumers(2)
	p.must(connected(p.there, func(ch *amqp.Channel) error {
		for range 2 { // one for each subscriber
			p.must(publish(ch, "", "news", amqp.Publishing{}))
		}
		_, err := receive(in)
		return errors.Join(err, former.Close())
	}))
	return in
}

func (b brokers) autoDeleteQueueOutlastsAModeChange(t *testing.T) {
	p := b.pair(t, "auto-delete-stop")
	in := p.becomeLastConsumer()
	p.expectAll(in, p.publishDuring(func() {
		p.migrate("stop")
		p.migrate("start")
	}))
	p.migrate("stop")
}

func (b brokers) autoDeleteQueueOutlastsARestart(t *testing.T) {
	p := b.pair(t, "auto-delete-restart")
	p.becomeLastConsumer()
	_, err := b.node.Terminate(t.Context())
	p.must(err)
	p.fill(p.there, "news", backlog)
	p.must(b.node.Start())
	p.must(b.node.WaitReady(t.Context()))
	_, in := p.subscribe(p.here)
	p.expectBacklog(in)
	p.migrate("stop")
}

// A publish by the default exchange would be confirmed and dropped while the queue is missing at RabbitMQ.
func (b brokers) autoDeleteQueueStaysForItsPublishers(t *testing.T) {
	p := b.pair(t, "auto-delete-named")
	in := p.becomeLastConsumer()
	p.must(connected(p.there, func(ch *amqp.Channel) error {
		for i := range backlog {
			p.must(publish(ch, "", "news", amqp.Publishing{MessageId: fmt.Sprint(i)}))
		}
		return nil
	}))
	p.expectBacklog(in)
	p.awaitConsumers(0)
	p.migrate("stop")
}

// The subscriber moves here in a rolling deployment, so the migration first is a consumer at RabbitMQ.
func (b brokers) autoDeleteQueueOutlastsAKill(t *testing.T) {
	p := b.pair(t, "auto-delete")
	former, _ := p.subscribe(p.there)
	if out := p.migrate("start"); !strings.Contains(out, "start the new consumers before you stop the old ones") {
		t.Fatalf("the start does not warn of the auto-delete queue: %s", out)
	}
	_, in := p.subscribe(p.here)
	p.awaitConsumers(2)
	p.must(former.Close())
	p.expectAll(in, p.publishDuring(func() { p.awaitConsumers(0) }))
	b.node.Kill9()
	p.fill(p.there, "news", backlog)
	p.must(b.node.Start())
	p.must(b.node.WaitReady(t.Context()))
	_, in = p.subscribe(p.here)
	p.expectBacklog(in)
	p.awaitConsumers(0)
	p.fill(p.there, "news", backlog)
	p.migrate("stop")
	p.expectBacklog(in)
	p.awaitLength(p.there, "news", exactly(0))
}

// The queue's name is too long for a proxy, whose binding would keep the exchange.
func (b brokers) autoDeleteExchangeOutlastsAStop(t *testing.T) {
	p, name := b.pair(t, "auto-delete-exchange"), strings.Repeat("n", 250)
	subscribed := func(uri string, meanwhile func(*amqp.Channel)) {
		p.must(connected(uri, func(ch *amqp.Channel) error {
			p.must(ch.ExchangeDeclare("events", "fanout", true, true, false, false, nil))
			_, err := ch.QueueDeclare(name, true, true, false, false, nil)
			p.must(errors.Join(err, ch.QueueBind(name, "", "events", false, nil)))
			_, err = ch.Consume(name, "subscriber", true, false, false, false, nil)
			p.must(err)
			meanwhile(ch)
			return nil
		}))
	}
	subscribed(p.here, func(*amqp.Channel) {
		subscribed(p.there, func(ch *amqp.Channel) {
			p.migrate("start")
			harness.Eventually(t, func(context.Context) error {
				if q, err := ch.QueueDeclarePassive(name, true, true, false, false, nil); q.Consumers != 2 {
					return errors.Join(errors.New("the migration is no consumer"), err)
				}
				return nil
			})
			p.must(ch.Cancel("subscriber", false))
			p.migrate("stop")
			p.must(publish(ch, "events", "", amqp.Publishing{}))
			p.awaitLength(p.there, name, exactly(1))
		})
	})
}
