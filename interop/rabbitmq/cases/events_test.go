package cases

import (
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A node that is killed applies the end of its log again when it starts.
func TestACrashRepeatsNoEventAndNoTrace(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{}).Node(1)
	must(t, n.Put(t.Context(), "/api/vhosts/%2F", `{"tracing":true}`))
	for _, queue := range []string{"before", "after"} {
		c, err := amqp.Dial(n.URL())
		must(t, err)
		ch, err := c.Channel()
		must(t, err)
		_, err = ch.QueueDeclare("reports", true, false, false, false, nil)
		must(t, errors.Join(err, ch.QueueBind("reports", "queue.created", "amq.rabbitmq.event", false, nil),
			ch.QueueBind("reports", "publish.#", "amq.rabbitmq.trace", false, nil)))
		reports, err := ch.Consume("reports", "", false, false, false, false, nil)
		must(t, err)
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
		must(t, errors.Join(err, ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte(queue)})))
		for range 2 {
			select {
			case d := <-reports:
				if d.Headers["name"] != queue && string(d.Body) != queue {
					t.Fatalf("%s the crash: got %s, redelivered %t: %v", queue, d.RoutingKey, d.Redelivered, d.Headers)
				}
				must(t, d.Ack(false))
			case <-time.After(harness.Timeout):
				t.Fatalf("%s the crash: a report is missing", queue)
			}
		}
		must(t, errors.Join(ch.Close(), c.Close())) // closing the channel waits until the acks are applied
		if queue == "before" {
			n.Kill9()
			must(t, n.Start())
			must(t, n.WaitReady(t.Context()))
		}
	}
}
