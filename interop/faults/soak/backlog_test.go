//go:build interop

package soak

import (
	"strconv"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	largeBacklog = 1_000_000 // messages, in a run of an hour or more
	backlogKeys  = 1000
)

// storeBacklog fills a queue that nobody reads during the faults. verify consumes the queue.
func (r *rig) storeBacklog() (verify func()) {
	count := int(largeBacklog * min(*duration, time.Hour).Hours())
	ch := r.openChannel(harness.StartSidecar(r.t, r.home.lasting().AMQP))
	_, err := ch.QueueDeclare("backlog", true, false, false, false, amqp091.Table{"x-dead-letter-exchange": "amq.direct"})
	must(r.t, err)
	must(r.t, ch.QueueBind("backlog", "", "amq.fanout", false, nil))
	must(r.t, ch.Confirm(false))
	for i := range count {
		message := amqp091.Publishing{Body: []byte(strconv.Itoa(i))}
		confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", strconv.Itoa(i%backlogKeys), false, false, message)
		must(r.t, err)
		if (count-1-i)%backlogKeys == 0 && !confirm.Wait() {
			r.t.Fatalf("message %d of the backlog was not confirmed", i)
		}
	}
	return func() {
		deliveries, err := ch.Consume("backlog", "", true, false, false, false, nil)
		must(r.t, err)
		for i := range count {
			d, err := expect(deliveries, strconv.Itoa(i))
			must(r.t, err)
			if d.RoutingKey != strconv.Itoa(i%backlogKeys) {
				r.t.Fatalf("message %d of the backlog has the routing key %q", i, d.RoutingKey)
			}
		}
	}
}
