//go:build interop

package migration

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// uncarried is an application with a pattern that a migration does not carry. Its exchange and its queue are called "jobs".
type uncarried struct {
	autoDelete     bool // applies to the exchange and the queue
	queue, binding amqp.Table
	polls, brief   bool
	purges         bool
}

var uncarriedPatterns = map[string]uncarried{
	"expiring":       {queue: amqp.Table{"x-expires": 60_000}},
	"auto-delete":    {autoDelete: true},
	"decimal":        {binding: amqp.Table{"price": amqp.Decimal{Scale: 2, Value: 115}}},
	"short":          {queue: amqp.Table{"x-max-length": burst}},
	"ttl":            {queue: amqp.Table{"x-message-ttl": 4000}},
	"delivery-limit": {queue: amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1}},
	"single-active":  {queue: amqp.Table{"x-single-active-consumer": true}},
	"polling":        {polls: true},
	"brief":          {brief: true},
	"purging":        {purges: true},
}

// An application sends bursts of messages, and receives each burst before it sends the next.
const burst, bursts = 5, 100

func (x uncarried) declare(ch *amqp.Channel) error {
	err := ch.ExchangeDeclare("jobs", "headers", true, x.autoDelete, false, false, nil)
	if err == nil {
		_, err = ch.QueueDeclare("jobs", true, x.autoDelete, false, false, x.queue)
	}
	return errors.Join(err, ch.QueueBind("jobs", "", "jobs", false, x.binding))
}

// run sends and receives messages, whose ids begin with first. It ends with an empty queue.
func (x uncarried) run(p *pair, publisher, consumer *amqp.Channel, first int) {
	send := func(id string) {
		p.must(publish(publisher, "jobs", "", amqp.Publishing{MessageId: id, Headers: x.binding, DeliveryMode: amqp.Persistent}))
	}
	var in <-chan amqp.Delivery
	for id := first; id < first+burst*bursts; id += burst {
		if x.purges {
			send("purged")
			_, err := consumer.QueuePurge("jobs", false)
			p.must(err)
		}
		for i := range burst {
			send(strconv.Itoa(id + i))
		}
		if in == nil && !x.polls {
			var err error
			in, err = consumer.Consume("jobs", "worker", true, false, false, false, nil)
			p.must(err)
		}
		for i := range burst {
			if d := x.next(p, consumer, in); d.MessageId != strconv.Itoa(id+i) {
				p.t.Fatalf("the message '%s' has arrived in place of %d", d.MessageId, id+i)
			}
		}
		if x.brief || x.purges {
			p.must(consumer.Cancel("worker", false))
			in = nil
		}
	}
}

func (x uncarried) next(p *pair, ch *amqp.Channel, in <-chan amqp.Delivery) (d amqp.Delivery) {
	var err error
	if x.polls {
		d, _, err = ch.Get("jobs", true)
	} else {
		d, err = receive(in)
	}
	p.must(err)
	return d
}

// awaitNoConsumersThere waits until the migration has noticed that RabbitMQ's consumers have left. One status is not
// enough, because it can be older than a consumer that the migration has noticed since.
func (p *pair) awaitNoConsumersThere() {
	const advised = 5 * time.Second
	shown := time.Now()
	harness.Eventually(p.t, func(context.Context) error {
		var rows []struct {
			Queues []struct {
				Consumers int `json:"consumers_there"`
			}
		}
		p.must(json.Unmarshal([]byte(p.migrate("status", "--json")), &rows))
		for _, q := range rows[0].Queues {
			if q.Consumers > 0 {
				shown = time.Now()
			}
		}
		if time.Since(shown) < advised {
			return errors.New("the status has recently shown a consumer at RabbitMQ")
		}
		return nil
	})
}

// The advice is to pause the publishers, to let the queue empty, and to move its clients together.
func (b brokers) clientsMoveTogether(t *testing.T) {
	for name, x := range uncarriedPatterns {
		t.Run(name, func(t *testing.T) {
			p := b.pair(t, "advice-"+name)
			p.must(connected(p.there, x.declare))
			p.migrate("start")
			p.awaitLength(p.here, "jobs", exactly(0))
			for i, broker := range []string{p.there, p.here} {
				p.must(connected(broker, func(ch *amqp.Channel) error {
					p.must(x.declare(ch))
					x.run(p, ch, ch, i*burst*bursts)
					return nil
				}))
				if broker == p.there {
					p.awaitNoConsumersThere()
				}
			}
			p.migrate("stop")
		})
	}
}

func (b brokers) publishersMoveBeforeASubscriberThatUnbinds(t *testing.T) {
	var x uncarried
	p := b.pair(t, "advice-unbinding")
	p.must(connected(p.there, x.declare))
	p.importDefinitions()
	p.migrate("start")
	publisher := p.channel(p.here)
	for i, broker := range []string{p.there, p.here} {
		p.must(connected(broker, func(ch *amqp.Channel) error {
			p.must(x.declare(ch))
			x.run(p, publisher, ch, i*burst*bursts)
			return ch.QueueUnbind("jobs", "", "jobs", nil)
		}))
	}
	p.migrate("stop")
}
