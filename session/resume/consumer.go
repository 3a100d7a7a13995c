package resume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/longlock"
)

const (
	// headerNumber carries the broker's number for a message, which is the same on the primary and the
	// standby.
	headerNumber = "x-message-number"
	// headerMark carries an id that a Publisher gives a message. If a promotion loses the message and
	// it is published again, it gets a new number, so Consumers recognise it by this id.
	headerMark = "x-resume-mark"
)

// ErrNotHeld means that a delivery is settled already, or that the Consumer never issued its
// delivery tag.
var ErrNotHeld = errors.New("delivery is not held")

// settling is the part of *amqp.Channel that a Consumer uses.
type settling interface {
	Ack(tag uint64, multiple bool) error
	Nack(tag uint64, multiple, requeue bool) error
}

// ConsumeOptions say how to consume.
type ConsumeOptions struct {
	Tag       string // consumer tag; random by default
	Prefetch  int    // maximum unsettled deliveries; default 100
	Exclusive bool
	Args      amqp.Table
}

// Consumer receives from one queue.
type Consumer struct {
	numbered
	s     *Session
	queue string
	o     ConsumeOptions
	out   chan amqp.Delivery
	wake  chan struct{} // signals that waiting is not empty; capacity 1

	mu      longlock.Mutex
	ch      settling // nil while disconnected
	sync    func() error
	ledger  ledger
	waiting []amqp.Delivery // deliveries not yet handed to the application, in order
	unsure  int             // settlements sent since the last sweep
	ended   chan struct{}
	err     error
}

// Consume starts consuming from a queue. The Consumer assigns each DeliveryTag itself. A delivery's
// Ack, Nack and Reject may be called at any time, even after the connection was lost. They return
// an error only if the delivery is already settled, or the consumer or session has ended.
func (s *Session) Consume(ctx context.Context, queue string, o ConsumeOptions) (*Consumer, error) {
	o.Prefetch = cmp.Or(o.Prefetch, 100)
	if o.Tag == "" {
		o.Tag = "resume-" + random()
	}
	c := &Consumer{s: s, queue: queue, o: o, out: make(chan amqp.Delivery), wake: make(chan struct{}, 1), ended: make(chan struct{}),
		ledger: newLedger(s.o.Replay)}
	if err := s.enter(ctx, c); err != nil {
		return nil, err
	}
	go c.feed()
	return c, nil
}

// Deliveries returns the channel of messages. It is closed when the consumer or the session ends;
// Err then returns the cause.
func (c *Consumer) Deliveries() <-chan amqp.Delivery { return c.out }

// Err returns why the consumer has ended, or nil while it is running.
func (c *Consumer) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close ends the consumer. Its unsettled deliveries are requeued.
func (c *Consumer) Close() error {
	c.s.leave(c)
	c.mu.Lock()
	ch, _ := c.ch.(*amqp.Channel)
	c.mu.Unlock()
	c.fail(ErrClosed)
	if ch != nil {
		return ch.Close()
	}
	return nil
}

func (c *Consumer) attach(ch *amqp.Channel, how EventKind) error {
	failures := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.Qos(c.o.Prefetch, 0, false); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ledger.attach(how, time.Now())
	deliveries, err := ch.Consume(c.queue, c.o.Tag, false, c.o.Exclusive, false, false, c.o.Args)
	if err != nil {
		return err
	}
	c.ch = ch
	c.sync = func() error { return ch.Qos(c.o.Prefetch, 0, false) }
	go c.follow(ch, deliveries, failures)
	return nil
}

func (c *Consumer) detach() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ch = nil
}

// follow takes the deliveries of one channel, until it is closed.
func (c *Consumer) follow(ch settling, deliveries <-chan amqp.Delivery, failures <-chan *amqp.Error) {
	swept := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(swept)
		c.sweep(ch, done)
	}()
	for d := range deliveries {
		c.take(ch, &d)
	}
	close(done)
	<-swept
	c.mu.Lock()
	mine := c.ch == ch
	c.mu.Unlock()
	if !mine {
		return
	}
	var err error
	select {
	case e := <-failures:
		if e == nil || !e.Server || hard(e) {
			return // the connection is lost, and this channel with it
		}
		if err = c.s.reopen(c); err == nil || fatal(err) == nil {
			return
		}
	default:
		if c.s.Err() != nil {
			return // Session.finish ends the consumer with the session's error
		}
		err = fmt.Errorf("consumer cancelled by the broker: queue '%s' is gone", c.queue)
	}
	c.fail(err)
	c.s.leave(c)
}

// take handles a delivery from the broker. A new one is queued for the application, one that the
// application has settled is settled again, and one that it is still processing is not handed out
// again.
func (c *Consumer) take(ch settling, d *amqp.Delivery) {
	number, ok := messageNumber(d.Headers)
	if !ok {
		number = d.DeliveryTag
	}
	mark, _ := d.Headers[headerMark].(string)
	delete(d.Headers, headerNumber)
	delete(d.Headers, headerMark)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ch != ch {
		return // the broker redelivers the message on the next channel
	}
	r, fresh := c.ledger.delivered(number, d.DeliveryTag, mark)
	if !fresh {
		if r.settled() {
			c.send(r)
		}
		return
	}
	d.Acknowledger = c
	d.DeliveryTag = r.handle
	c.waiting = append(c.waiting, *d)
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func messageNumber(headers amqp.Table) (uint64, bool) {
	switch n := headers[headerNumber].(type) {
	case int64:
		return uint64(n), true
	case int32:
		return uint64(n), true
	}
	return 0, false
}

// feed hands deliveries to the application, in order.
func (c *Consumer) feed() {
	defer close(c.out)
	for {
		c.mu.Lock()
		var next *amqp.Delivery
		if len(c.waiting) > 0 {
			next = &c.waiting[0]
			c.waiting = c.waiting[1:]
		}
		c.mu.Unlock()
		if next == nil {
			select {
			case <-c.wake:
			case <-c.ended:
				return
			}
			continue
		}
		select {
		case c.out <- *next:
		case <-c.ended:
			return
		}
	}
}

// Ack implements amqp.Acknowledger.
func (c *Consumer) Ack(handle uint64, multiple bool) error {
	return c.settle(handle, multiple, acked)
}

// Nack implements amqp.Acknowledger.
func (c *Consumer) Nack(handle uint64, multiple, requeue bool) error {
	if requeue {
		return c.settle(handle, multiple, requeued)
	}
	return c.settle(handle, multiple, rejected)
}

// Reject implements amqp.Acknowledger.
func (c *Consumer) Reject(handle uint64, requeue bool) error { return c.Nack(handle, false, requeue) }

var _ amqp.Acknowledger = (*Consumer)(nil)

func (c *Consumer) settle(handle uint64, multiple bool, o outcome) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	settled := c.ledger.settle(handle, multiple, o, time.Now())
	if len(settled) == 0 && !multiple {
		return ErrNotHeld
	}
	for _, r := range settled {
		c.send(r)
	}
	return nil
}

// send sends a settlement on the current channel. A lost settlement is repeated when the message is
// redelivered.
func (c *Consumer) send(r *record) {
	if c.ch == nil || !r.tagValid {
		return
	}
	var err error
	switch r.outcome {
	case acked:
		err = c.ch.Ack(r.tag, false)
	default:
		err = c.ch.Nack(r.tag, false, r.outcome == requeued)
	}
	if err == nil {
		c.unsure++
		r.sent = c.ch
	}
}

// sweepEvery is how often a Consumer checks which settlements it can forget.
const sweepEvery = time.Second

// sweep periodically forgets old settlements. It makes a synchronous call, whose reply proves that
// the broker has received all earlier ones.
func (c *Consumer) sweep(ch settling, done <-chan struct{}) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-done:
			return
		}
		c.mu.Lock()
		sync, upTo, idle := c.sync, c.ledger.mark(), c.unsure == 0
		began := time.Now() // the call may take long, and proves nothing about later settlements
		c.unsure = 0
		mine := c.ch == ch
		c.mu.Unlock()
		if !mine || (!idle && sync() != nil) {
			return
		}
		c.mu.Lock()
		c.ledger.arrived(upTo, ch)
		c.ledger.prune(began)
		c.mu.Unlock()
	}
}

func (c *Consumer) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
		c.ch = nil
		close(c.ended)
	}
}
