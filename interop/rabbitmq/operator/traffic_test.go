//go:build interop

package operator

import (
	"context"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const queue = "orders"

// traffic records which messages the cluster has confirmed.
type traffic struct {
	set       *statefulSet
	sent      int
	confirmed map[string]bool
}

func newTraffic(s *statefulSet) *traffic { return &traffic{set: s, confirmed: map[string]bool{}} }

// use runs a function on a new channel at a pod, until it succeeds.
func (x *traffic) use(ordinal int, f func(context.Context, *amqp.Channel) error) {
	s := x.set
	s.t.Helper()
	scheme := "amqp"
	if s.onlyTLS {
		scheme = "amqps"
	}
	url := fmt.Sprintf("%s://%s:%s@%s/", scheme, user, password, s.amqpAddress(ordinal))
	harness.Eventually(s.t, func(ctx context.Context) error {
		conn, err := amqp.DialConfig(url, amqp.Config{TLSClientConfig: s.secure, Dial: amqp.DefaultDial(5 * time.Second)})
		if err != nil {
			return err
		}
		defer conn.Close()
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		if _, err := ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
			return err
		}
		return f(ctx, ch)
	})
}

// publish has every running pod confirm some messages.
func (x *traffic) publish() {
	x.set.t.Helper()
	for ordinal := range x.set.pods {
		x.use(ordinal, x.publishOn)
	}
}

func (x *traffic) publishOn(ctx context.Context, ch *amqp.Channel) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	for range 10 {
		x.sent++
		body := strconv.Itoa(x.sent)
		confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Body: []byte(body)})
		if err != nil {
			return err
		}
		if acked, err := confirm.WaitContext(ctx); !acked {
			return fmt.Errorf("message %s was not confirmed: %v", body, err)
		}
		x.confirmed[body] = true
	}
	return nil
}

// check fails the test unless a pod delivers every confirmed message. The messages stay in the queue.
func (x *traffic) check(ordinal int) {
	x.set.t.Helper()
	x.use(ordinal, func(_ context.Context, ch *amqp.Channel) error {
		found := map[string]bool{}
		for {
			m, ok, err := ch.Get(queue, false)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if x.confirmed[string(m.Body)] {
				found[string(m.Body)] = true
			}
		}
		if len(found) != len(x.confirmed) {
			return fmt.Errorf("pod %d has %d of %d confirmed messages", ordinal, len(found), len(x.confirmed))
		}
		return nil
	})
}
