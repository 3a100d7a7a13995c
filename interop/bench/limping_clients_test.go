package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// normalTime is the time before a fault in which the normal rate is measured.
const normalTime = 5 * time.Second

// pacedPublisher sends up to 20 messages of 4,000 bytes a second, each after the confirm of the last. It reconnects
// after an error.
type pacedPublisher struct {
	url, queue string
	started    chan struct{} // closed at the first confirm
	confirms   []time.Time
	failures   int
}

// pacedPublishers share a quorum queue. Their results may be read after stop.
type pacedPublishers struct {
	all  []*pacedPublisher
	stop func()
}

// startPacedPublishers starts a publisher at each URL, and returns after normalTime. The first declares the queue.
func startPacedPublishers(t *testing.T, urls ...string) (p pacedPublishers) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	p.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(p.stop)
	queue := fmt.Sprint("paced-", pacedQueues.Add(1))
	for _, url := range urls {
		x := &pacedPublisher{url: url, queue: queue, started: make(chan struct{})}
		p.all = append(p.all, x)
		running.Go(func() {
			for x.publish(ctx) != nil && task.Sleep(ctx, 300*time.Millisecond) {
				x.failures++
			}
		})
		select {
		case <-x.started:
		case <-time.After(harness.Timeout):
			t.Fatalf("no confirm at %s", url)
		}
	}
	time.Sleep(normalTime)
	return p
}

var pacedQueues atomic.Int64

// publish uses one connection, until that fails or ctx ends.
func (p *pacedPublisher) publish(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := amqp.DialConfig(p.url, amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = socket.Close() })
		}
		return socket, err
	}})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	_, err = ch.QueueDeclare(p.queue, true, false, false, false, quorum)
	if err := errors.Join(err, ch.Confirm(false)); err != nil {
		return err
	}
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 4000)}
	for next := time.Now(); task.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(50 * time.Millisecond)
		pending, err := ch.PublishWithDeferredConfirm("", p.queue, false, false, message)
		if err != nil || !pending.Wait() {
			return errors.Join(errors.New("a message was not confirmed"), err)
		}
		if p.confirms = append(p.confirms, time.Now()); len(p.confirms) == 1 {
			close(p.started)
		}
	}
	return nil
}

func (p *pacedPublisher) between(from, until time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(p.confirms), func(at time.Time) bool { return at.Before(from) || at.After(until) })
}

func (p *pacedPublisher) rate(from time.Time, lasts time.Duration) float64 {
	return float64(len(p.between(from, from.Add(lasts)))) / lasts.Seconds()
}

func (p *pacedPublisher) longestPause(from, until time.Time) (longest time.Duration) {
	for _, at := range append(p.between(from, until), until) {
		longest = max(longest, at.Sub(from))
		from = at
	}
	return longest
}

// report stops the publishers, and logs what each has noticed of a fault.
func (p pacedPublishers) report(t *testing.T, began time.Time) {
	p.stop()
	for i, x := range p.all {
		normal, late := x.rate(began.Add(-normalTime), normalTime), x.rate(began.Add(namingGoal), rateTime)
		t.Logf("publisher %d: %.2f of the normal %.1f confirms/s after %v; longest pause %.1f s; %d failed connections",
			i+1, late/normal, normal, namingGoal, x.longestPause(began, began.Add(namingGoal+rateTime)).Seconds(), x.failures)
	}
}

// wantNoLoss requires that the queue has at least as many messages as were confirmed.
func (p pacedPublishers) wantNoLoss(t *testing.T, n *harness.Node) {
	confirmed := 0
	for _, x := range p.all {
		confirmed += len(x.confirms)
	}
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := n.Queue(ctx, p.all[0].queue)
		if err == nil && q.Messages < int64(confirmed) {
			return fmt.Errorf("the queue has %d of %d confirmed messages", q.Messages, confirmed)
		}
		return err
	})
}
