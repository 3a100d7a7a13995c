package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// A consumer makes a round trip to learn that its acks are committed: after barrierEvery
// deliveries, or when it has been idle for barrierIdle.
const (
	barrierEvery = 100
	barrierIdle  = 100 * time.Millisecond
)

// A consumer requeues one in requeueEvery first deliveries. Every second consumer acknowledges
// ackTogether deliveries at once.
const (
	requeueEvery = 200
	ackTogether  = 10
)

// message is a delivery, whichever the protocol.
type message struct {
	body        []byte
	redelivered bool
	death       *checker.Death
	handle      any // the client library's delivery object
}

// inlet is where a consumer gets its messages from.
type inlet interface {
	// messages returns the deliveries. The channel is closed when the connection ends.
	messages() <-chan message
	// accept acknowledges the messages received since the last call, except refused ones.
	accept([]message) error
	refuse(m message, how Verdict) error
	// barrier returns when all that was settled is known to be committed.
	barrier() error
}

func (l *Load) consumeForever(ctx context.Context, queue Queue, n int, rng *rand.Rand) {
	c := consumer{load: l, queue: queue, rng: rng, ackEvery: 1}
	if n%2 == 0 {
		c.ackEvery = ackTogether
	}
	l.visit(ctx, n, rng, func(node int) (connected, useful bool) {
		c.node = node
		c.unsettled = nil
		c.sinceReply = 0
		if l.speaksV10(n) {
			return l.onV10(node, func(s *sessionV10) bool {
				in, err := s.inlet(ctx, queue.Name, l.Prefetch)
				return err == nil && c.run(ctx, in)
			})
		}
		return l.on(node, func(ch *amqp.Channel) bool {
			in, err := newChannelInlet(ch, queue.Name, l.Prefetch)
			return err == nil && c.run(ctx, in)
		})
	})
}

// consumer consumes one queue, and reconnects when its connection breaks.
type consumer struct {
	load     *Load
	node     int
	queue    Queue
	in       inlet
	rng      *rand.Rand
	ackEvery int

	record     *checker.Consumer
	unsettled  []message // deliveries that await their ack
	sinceReply int       // deliveries since the last barrier
}

// run receives and settles deliveries until the connection breaks or ctx ends. It reports whether
// any arrived.
func (c *consumer) run(ctx context.Context, in inlet) bool {
	c.in, c.record = in, c.load.History.Consumer(false)
	for {
		select {
		case m, ok := <-in.messages():
			if !ok {
				return len(c.record.Deliveries) > 0
			}
			if c.take(m) != nil {
				return true
			}
			c.rest(ctx)
		case <-time.After(barrierIdle):
			if c.sinceReply > 0 && c.barrier() != nil {
				return true
			}
		case <-ctx.Done():
			_ = c.barrier() // unsettled messages return to their queue
			return true
		}
	}
}

// take records a delivery, and settles it at once or later in a batch.
func (c *consumer) take(m message) error {
	seen := c.load.delivery(c.node, c.queue.Name, m)
	verdict := c.classify(&seen, m)
	c.record.Deliver(seen)
	c.sinceReply++
	if verdict == Accept {
		c.unsettled = append(c.unsettled, m)
	} else if err := c.in.refuse(m, verdict); err != nil {
		return err
	}
	if len(c.unsettled) >= c.ackEvery {
		if err := c.ack(); err != nil {
			return err
		}
	}
	if c.sinceReply >= barrierEvery {
		return c.barrier()
	}
	return nil
}

// ack acknowledges the pending deliveries.
func (c *consumer) ack() error {
	if len(c.unsettled) == 0 {
		return nil
	}
	c.record.Ack()
	err := c.in.accept(c.unsettled)
	c.unsettled = c.unsettled[:0]
	return err
}

// barrier acknowledges the pending deliveries, and waits until all acks are committed.
func (c *consumer) barrier() error {
	if err := c.ack(); err != nil {
		return err
	}
	if err := c.in.barrier(); err != nil {
		return err
	}
	c.record.Barrier(c.load.History.Now())
	c.sinceReply = 0
	return nil
}

// channelInlet is a consumer of AMQP 0-9-1.
type channelInlet struct {
	ch       *amqp.Channel
	prefetch int
	in       chan message
}

func newChannelInlet(ch *amqp.Channel, queue string, prefetch int) (*channelInlet, error) {
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	i := &channelInlet{ch: ch, prefetch: prefetch, in: make(chan message, prefetch)}
	go func() {
		defer close(i.in)
		for d := range deliveries {
			i.in <- ofChannel(d)
		}
	}()
	return i, nil
}

func ofChannel(d amqp.Delivery) message {
	return message{body: d.Body, redelivered: d.Redelivered, death: deathOf(d), handle: d}
}

func (i *channelInlet) messages() <-chan message { return i.in }

func (i *channelInlet) accept(ms []message) error {
	return ms[len(ms)-1].handle.(amqp.Delivery).Ack(len(ms) > 1)
}

func (i *channelInlet) refuse(m message, how Verdict) error {
	d := m.handle.(amqp.Delivery)
	if how == Release {
		return d.Nack(false, true)
	}
	return d.Reject(how == Return)
}

// barrier makes a round trip with basic.qos. Its reply follows all earlier acks, and it affects
// only new consumers.
func (i *channelInlet) barrier() error { return i.ch.Qos(i.prefetch, 0, false) }

// delivery converts a message to its record in the history.
func (l *Load) delivery(node int, queue string, m message) checker.Delivery {
	id, ok := checker.BodyID(m.body)
	return checker.Delivery{
		ID: id, Malformed: !ok, Node: node, Queue: queue, Sum: checker.Sum(m.body),
		Redelivered: m.redelivered, At: l.History.Now(), Death: m.death,
	}
}

// WaitEmpty waits until no queue has a ready message, so that few are left for Drain to fetch one
// by one.
func (l *Load) WaitEmpty(ctx context.Context) error {
	for {
		var left int
		err := l.Anywhere(ctx, func(ch *amqp.Channel) error {
			left = 0
			for _, q := range l.Queues {
				state, err := ch.QueueDeclarePassive(q.Name, true, false, false, false, nil)
				if err != nil {
					return err
				}
				left += state.Messages
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("waiting for empty queues: %w", err)
		}
		if left == 0 {
			return nil
		}
		if !task.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%d messages are still ready: %w", left, ctx.Err())
		}
	}
}

// Drain empties the queues with basic.get after the clients have stopped. It repeats until every
// confirmed message was seen, because the deliveries of dead consumers are requeued late. If ctx
// ends first, the checker reports the missing messages.
func (l *Load) Drain(ctx context.Context) error {
	for first := true; ; first = false {
		// After the first round, the checker reports the messages that are missing.
		if err := l.Anywhere(ctx, l.drainOnce); err != nil && first {
			return fmt.Errorf("drain: %w", err)
		}
		if l.left() == 0 {
			return nil
		}
		if !task.Sleep(ctx, 200*time.Millisecond) {
			return nil
		}
	}
}

func (l *Load) drainOnce(ch *amqp.Channel) error {
	record := l.History.Consumer(true)
	l.drained = 0
	for _, q := range l.Queues {
		for {
			d, ok, err := ch.Get(q.Name, false)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			l.drained++
			record.Deliver(l.delivery(-1, q.Name, ofChannel(d)))
			record.Ack()
			if err := d.Ack(false); err != nil {
				return err
			}
		}
	}
	if err := ch.Qos(1, 0, false); err != nil {
		return err
	}
	record.Barrier(l.History.Now())
	return nil
}
