//go:build interop

package migration

import (
	"context"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Half of the queues have their consumer at each broker, and get a message from the other.
func TestSixHundredQueuesNeedFewConnectionsAndCauseNoErrors(t *testing.T) {
	const vhosts, queues, connectionsMax = 5, 120, 25
	b := brokers{harness.StartRabbitMQ4(t), harness.StartNode(t, harness.Options{})}
	atStart := len(b.rabbit.Errors()) // requests during its boot cause some
	for v := range vhosts {
		p := b.pair(t, fmt.Sprint("load", v))
		uris := []string{p.there, p.here}
		channels := []*amqp.Channel{p.channel(p.there), p.channel(p.here)}
		p.migrate("start")
		var all []<-chan amqp.Delivery
		for i := range queues + 1 {
			ch, exclusive := channels[i%2], i == queues
			q, err := ch.QueueDeclare(fmt.Sprint("q", i), !exclusive, false, exclusive, false, nil)
			p.must(err)
			p.must(ch.QueueBind(q.Name, q.Name+".#", "amq.topic", false, nil))
			in, err := ch.Consume(q.Name, "", true, false, false, false, nil)
			p.must(err)
			all = append(all, in)
		}
		p.awaitRoutable(p.here, fmt.Sprint("q", queues, ".first"))
		for i, in := range all {
			p.awaitRoutable(uris[1-i%2], fmt.Sprint("q", i, ".first"))
			_, err := receive(in)
			p.must(err)
		}
		for key := range 200 { // an exclusive queue's messages keep their keys without an exchange
			p.must(publish(channels[1], "amq.topic", fmt.Sprint("q", queues, ".", key), amqp.Publishing{}))
			_, err := receive(all[queues])
			p.must(err)
		}
	}
	p := &pair{brokers: b, t: t}
	listed := p.askRabbitMQ("GET", "/api/connections?columns=client_properties", "")
	if n := strings.Count(listed, "understudy migration"); n > connectionsMax || n == 0 {
		t.Errorf("the migrations have %d connections", n)
	}
	if lines := b.rabbit.Errors()[atStart:]; len(lines) > 0 {
		t.Errorf("RabbitMQ has logged %d errors, such as %q", len(lines), lines[:min(len(lines), 20)])
	}
}

// channel returns a channel in confirm mode, which ends with the test.
func (p *pair) channel(uri string) *amqp.Channel {
	conn, err := amqp.Dial(uri)
	p.must(err)
	p.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	p.must(err)
	p.must(ch.Confirm(false))
	return ch
}

// awaitRoutable publishes to amq.topic until a broker has routed the message.
func (p *pair) awaitRoutable(uri, key string) {
	harness.Eventually(p.t, func(context.Context) error {
		return connected(uri, func(ch *amqp.Channel) error {
			returned := ch.NotifyReturn(make(chan amqp.Return, 1))
			confirm, err := ch.PublishWithDeferredConfirm("amq.topic", key, true, false, amqp.Publishing{})
			if err == nil && (!confirm.Wait() || len(returned) > 0) {
				return errRefused
			}
			return err
		})
	})
}
