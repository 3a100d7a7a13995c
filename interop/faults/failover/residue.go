package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// residue is a queue of messages that stay unconsumed throughout a fault. A connection to each node
// holds some of them unacknowledged. Fingerprints are compared while they exist, because replicas
// that have diverged may become equal again once all queues are empty.
type residue struct {
	queue string

	mu      sync.Mutex // held while the messages are published
	sent    int
	holders []*amqp.Connection
}

// residueEach is how many messages are published per node, half of which are delivered and left
// unacknowledged.
const residueEach = 20

func leaveResidue(urls []string, queue string) (*residue, error) {
	r := &residue{queue: queue}
	errs := make([]error, len(urls))
	var all sync.WaitGroup
	for i, url := range urls { // concurrently, because each step may wait for a standby
		all.Go(func() {
			if err := r.leave(url); err != nil {
				errs[i] = fmt.Errorf("leaving messages behind at %s: %w", url, err)
			}
		})
	}
	all.Wait()
	if errors.Join(errs...) != nil {
		return nil, errors.Join(append(errs, r.letGo())...)
	}
	return r, nil
}

func (r *residue) leave(url string) error {
	conn, err := amqp.DialConfig(url, amqp.Config{Heartbeat: 5 * time.Second, Dial: amqp.DefaultDial(20 * time.Second)})
	if err != nil {
		return err
	}
	r.mu.Lock()
	r.holders = append(r.holders, conn)
	r.mu.Unlock()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if _, err := ch.QueueDeclare(r.queue, true, false, false, false, nil); err != nil {
		return err
	}
	if err := errors.Join(ch.Confirm(false), r.publish(ch)); err != nil {
		return err
	}
	for range residueEach / 2 {
		if _, ok, err := ch.Get(r.queue, false); err != nil || !ok {
			return fmt.Errorf("get: found %v, %w", ok, err)
		}
	}
	return nil
}

// publish sends the next residueEach messages, and waits for their confirms.
func (r *residue) publish(ch *amqp.Channel) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var confirms []*amqp.DeferredConfirmation
	for range residueEach {
		c, err := ch.PublishWithDeferredConfirm("", r.queue, false, false, amqp.Publishing{Body: fmt.Append(nil, r.sent)})
		if err != nil {
			return err
		}
		confirms = append(confirms, c)
		r.sent++
	}
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	for _, c := range confirms {
		if ok, err := c.WaitContext(ctx); err != nil || !ok {
			return fmt.Errorf("publish: acked %v, %w", ok, err)
		}
	}
	return nil
}

// letGo closes the connections that hold messages, unless the fault has closed them.
func (r *residue) letGo() error {
	for _, conn := range r.holders {
		if err := conn.CloseDeadline(time.Now().Add(2 * time.Second)); err != nil && !errors.Is(err, amqp.ErrClosed) {
			return fmt.Errorf("closing a holder: %w", err)
		}
	}
	return nil
}

// collect checks that every message is in the queue once and in order, and deletes the queue.
func (r *residue) collect(ch *amqp.Channel) error {
	for want := range r.sent {
		d, ok, err := ch.Get(r.queue, false)
		if err != nil {
			return err
		}
		if !ok || string(d.Body) != fmt.Sprint(want) {
			return fmt.Errorf("queue %s: got %q (found %v) where message %d was left", r.queue, d.Body, ok, want)
		}
	}
	if _, more, err := ch.Get(r.queue, false); more || err != nil {
		return errors.Join(err, fmt.Errorf("queue %s: one more than the %d messages left there", r.queue, r.sent))
	}
	_, err := ch.QueueDelete(r.queue, false, false, false)
	return err
}
