//go:build interop

package migration

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	backlog  = 6000
	prefetch = 10
)

// direction is a vhost whose backlog moves one way.
type direction struct {
	*pair
	mode, from, to string
}

func (d direction) begin() {
	d.must(d.node.Put(d.t.Context(), "/api/migrations/"+d.vhost,
		fmt.Sprintf(`{"mode":%q,"from":%q,"from_admin":%q,"prefetch":%d}`, d.mode, d.there, d.rabbit.Admin, prefetch)))
}

func (b brokers) interruptionsLoseNothing(t *testing.T) {
	for _, c := range []struct {
		name          string
		duplicatesMax int
		interrupt     func(direction)
	}{
		{"stop", 0, func(d direction) {
			d.migrate("stop")
			d.begin()
		}},
		{"restart", 0, func(d direction) {
			_, err := b.node.Terminate(t.Context())
			d.must(err)
			d.must(b.node.Start())
		}},
		{"kill-understudy", prefetch, func(d direction) {
			b.node.Kill9()
			d.must(b.node.Start())
		}},
		{"kill-rabbitmq", prefetch, func(direction) {
			b.rabbit.Kill9()
			b.rabbit.Start()
		}},
	} {
		t.Run(c.name+" on the way here", func(t *testing.T) {
			p := b.pair(t, c.name+"-here")
			direction{p, "finish", p.there, p.here}.survives(c.interrupt, c.duplicatesMax)
		})
		t.Run(c.name+" on the way back", func(t *testing.T) {
			p := b.pair(t, c.name+"-back")
			direction{p, "return", p.here, p.there}.survives(c.interrupt, c.duplicatesMax)
		})
	}
}

// survives uses a quorum queue, because a killed classic queue forgets acknowledgements by itself.
func (d direction) survives(interrupt func(direction), duplicatesMax int) {
	d.declare(d.there, "jobs", "amq.direct", "job", amqp.Table{"x-queue-type": "quorum"})
	// RabbitMQ 3.10 saves a new quorum queue's name late. If it is killed before, it starts the queue again without messages.
	d.must(d.rabbit.Ctl("eval", "[dets:sync(Table) || Table <- dets:all()]."))
	d.importDefinitions()
	d.fill(d.from, "job", backlog)
	d.begin()
	before := d.awaitLength(d.to, "jobs", func(n int) bool { return n > 10*prefetch })
	if before >= backlog {
		d.t.Error("the interruption comes too late")
	}
	interrupt(d)
	resumed := time.Now()
	d.awaitLength(d.to, "jobs", func(n int) bool { return n >= backlog })
	d.awaitLength(d.from, "jobs", exactly(0))
	d.migrate("stop")
	d.awaitLength(d.from, "jobs", exactly(0))
	arrived := d.awaitLength(d.to, "jobs", func(int) bool { return true })
	different := d.take(d.to, "jobs", arrived)
	d.t.Logf("interrupted after %d messages: %d lost, %d duplicated; the rest took %v",
		before, backlog-different, arrived-different, time.Since(resumed).Round(time.Second))
	if different != backlog || arrived-different > duplicatesMax {
		d.t.Fail()
	}
}
