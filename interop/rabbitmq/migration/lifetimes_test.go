//go:build interop

package migration

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func (b brokers) expiringQueueOutlastsABusyConsumer(t *testing.T) {
	const expiry, jobs = 20 * time.Second, 200
	p := b.pair(t, "expiring")
	p.migrate("start")
	arguments := amqp.Table{"x-queue-type": "quorum", "x-expires": expiry.Milliseconds()}
	p.declare(p.here, "jobs", "amq.direct", "job", arguments)
	p.must(connected(p.here, func(ch *amqp.Channel) error {
		p.must(ch.Qos(1, 0, false))
		in, err := ch.Consume("jobs", "", false, false, false, false, nil)
		p.must(err)
		p.declare(p.there, "jobs", "amq.direct", "job", arguments)
		p.fill(p.there, "job", jobs)
		for i := range jobs {
			d, err := receive(in)
			if err != nil {
				t.Fatalf("job %d: %v", i, err)
			}
			if i == 0 {
				time.Sleep(2 * expiry)
			}
			p.must(d.Ack(false))
		}
		return nil
	}))
	p.migrate("stop")
}

// A consumer that publishes such a job to an error queue would lose that copy.
func (b brokers) jobGainsNoExpiration(t *testing.T) {
	p := b.pair(t, "ttl")
	p.declare(p.there, "jobs", "amq.direct", "job", amqp.Table{"x-message-ttl": 600_000, "x-dead-letter-exchange": "amq.fanout"})
	p.importDefinitions()
	p.migrate("start")
	p.fill(p.here, "job", 1)
	p.must(connected(p.there, func(ch *amqp.Channel) error {
		in, err := ch.Consume("jobs", "", true, false, false, false, nil)
		p.must(err)
		d, err := receive(in)
		if d.Expiration != "" {
			t.Errorf("the job has the expiration %s", d.Expiration)
		}
		return err
	}))
	p.migrate("stop")
}
