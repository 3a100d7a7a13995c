//go:build interop

package migration

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// subscriptionDelay is the time that the manual allows a new subscription.
const subscriptionDelay = 5 * time.Second

var errRefused = errors.New("a publish is not confirmed")

// An application works until ctx ends, and then finishes what it has begun.
type application func(ctx context.Context, ch *amqp.Channel) error

// shop is the state that the applications of the test system share.
type shop struct {
	retries, replies, heard, refusals atomic.Int64

	mu         sync.Mutex
	jobs       []int         // how often each was done
	broadcasts []time.Time   // when each was published
	missedMax  time.Duration // the highest age of a subscription at a publish that it missed
}

func publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) error {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	if err == nil && !confirm.Wait() {
		return errRefused
	}
	return err
}

func receive(in <-chan amqp.Delivery) (amqp.Delivery, error) {
	select {
	case d, open := <-in:
		if !open {
			return d, errors.New("the broker has ended the consumer")
		}
		return d, nil
	case <-time.After(harness.Timeout):
		return amqp.Delivery{}, errors.New("no message arrives")
	}
}

func repeat(ctx context.Context, interval time.Duration, step func() error) (err error) {
	for tick := time.Tick(interval); ctx.Err() == nil && err == nil; <-tick {
		err = step()
	}
	return err
}

func serve(ctx context.Context, ch *amqp.Channel, queue string, handle func(amqp.Delivery) error) error {
	if err := ch.Qos(10, 0, false); err != nil {
		return err
	}
	in, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for d := range in {
		if err := handle(d); err != nil {
			return err
		}
	}
	if ctx.Err() == nil {
		return errors.New("the broker has ended the consumer")
	}
	return nil
}

// job returns the routing key and the priority of a job.
func job(n int) (key string, priority uint8) {
	if n%3 == 0 {
		return fmt.Sprint("urgent.", n), uint8(n % 5)
	}
	return fmt.Sprint("jobs.", n), 0
}

func (s *shop) producer(ctx context.Context, ch *amqp.Channel) error {
	return repeat(ctx, 20*time.Millisecond, func() error {
		s.mu.Lock()
		n := len(s.jobs)
		s.jobs = append(s.jobs, 0)
		s.mu.Unlock()
		key, priority := job(n)
		return publish(ch, "amq.topic", key, amqp.Publishing{MessageId: strconv.Itoa(n), Priority: priority, DeliveryMode: amqp.Persistent})
	})
}

// worker rejects every tenth job once. The retry queue returns it by its routing key.
func (s *shop) worker(queue string) application {
	return func(ctx context.Context, ch *amqp.Channel) error {
		return serve(ctx, ch, queue, func(d amqp.Delivery) error {
			n, _ := strconv.Atoi(d.MessageId)
			if key, priority := job(n); d.RoutingKey != key || d.Priority != priority {
				return fmt.Errorf("job %d has the key %s and the priority %d", n, d.RoutingKey, d.Priority)
			}
			time.Sleep(35 * time.Millisecond) // one worker alone cannot keep up with the queue "jobs"
			if n%10 == 0 && d.Headers["x-death"] == nil {
				s.retries.Add(1)
				return d.Reject(false)
			}
			s.mu.Lock()
			s.jobs[n]++
			s.mu.Unlock()
			return d.Ack(false)
		})
	}
}

// checkJobs returns an error unless each of the first n jobs was done once.
func (s *shop) checkJobs(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, times := range s.jobs[:n] {
		if times != 1 {
			return fmt.Errorf("job %d of %d was done %d times", i, n, times)
		}
	}
	return nil
}

func (s *shop) announcer(ctx context.Context, ch *amqp.Channel) error {
	return repeat(ctx, 100*time.Millisecond, func() error {
		s.mu.Lock()
		n := len(s.broadcasts)
		s.broadcasts = append(s.broadcasts, time.Now())
		s.mu.Unlock()
		err := publish(ch, "amq.fanout", "news", amqp.Publishing{MessageId: strconv.Itoa(n)})
		if errors.Is(err, errRefused) && !ch.IsClosed() {
			// RabbitMQ 4 may refuse a publish while a subscriber's queue is deleted. The others must still get it.
			s.refusals.Add(1)
			return nil
		}
		return err
	})
}

// subscriber has an auto-delete queue with a name, or an exclusive one without.
func (s *shop) subscriber(name string) application {
	return func(ctx context.Context, ch *amqp.Channel) error {
		q, err := ch.QueueDeclare(name, false, true, name == "", false, nil)
		if err != nil {
			return err
		}
		if err := ch.QueueBind(q.Name, "", "amq.fanout", false, nil); err != nil {
			return err
		}
		in, err := ch.Consume(q.Name, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		since := time.Now()
		<-ctx.Done()
		return s.checkBroadcasts(in, since)
	}
}

// checkBroadcasts waits for all broadcasts that were published from subscriptionDelay after since until now.
func (s *shop) checkBroadcasts(in <-chan amqp.Delivery, since time.Time) error {
	s.mu.Lock()
	published := s.broadcasts
	s.mu.Unlock()
	heard := map[string]bool{}
	deadline := time.Now().Add(harness.Timeout)
	for n := len(published) - 1; n >= 0 && published[n].After(since); n-- {
		age := published[n].Sub(since)
		for !heard[strconv.Itoa(n)] && age > subscriptionDelay {
			switch d, err := receive(in); {
			case err != nil || time.Now().After(deadline):
				return errors.Join(fmt.Errorf("broadcast %d, published %v after the subscription, is missing", n, age), err)
			case heard[d.MessageId] || d.RoutingKey != "news":
				return fmt.Errorf("broadcast %s is a duplicate, or has lost its key: %s", d.MessageId, d.RoutingKey)
			default:
				heard[d.MessageId] = true
			}
		}
		if len(heard) > 0 && !heard[strconv.Itoa(n)] {
			s.mu.Lock()
			s.missedMax = max(s.missedMax, age)
			s.mu.Unlock()
		}
	}
	s.heard.Add(int64(len(heard)))
	return nil
}

func responder(ctx context.Context, ch *amqp.Channel) error {
	return serve(ctx, ch, "rpc", func(d amqp.Delivery) error {
		return errors.Join(publish(ch, "", d.ReplyTo, amqp.Publishing{CorrelationId: d.CorrelationId}), d.Ack(false))
	})
}

// caller needs a reply to every request, also to its first.
func (s *shop) caller(direct bool) application {
	return func(ctx context.Context, ch *amqp.Channel) (err error) {
		inbox := amqp.Queue{Name: "amq.rabbitmq.reply-to"}
		if !direct {
			if inbox, err = ch.QueueDeclare("", false, false, true, false, nil); err != nil {
				return err
			}
		}
		in, err := ch.Consume(inbox.Name, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		return repeat(ctx, 100*time.Millisecond, func() error {
			id := fmt.Sprint(s.replies.Add(1))
			if err := publish(ch, "amq.direct", "rpc", amqp.Publishing{ReplyTo: inbox.Name, CorrelationId: id}); err != nil {
				return err
			}
			d, err := receive(in)
			if err == nil && d.CorrelationId != id {
				return fmt.Errorf("request %s got the reply to %s", id, d.CorrelationId)
			}
			return err
		})
	}
}
