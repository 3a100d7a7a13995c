package demo

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

const demoQueue = "demo"

// client publishes numbered messages, and consumes them. It never reconnects, resends or filters. Its
// goroutines end with its connection.
type client struct {
	ch       *amqp.Channel
	closed   chan *amqp.Error
	stopping atomic.Bool

	mu sync.Mutex
	counts
}

type counts struct {
	published, confirmed, consumed int
	misplaced                      int           // deliveries that were repeated or out of order
	pause                          time.Duration // the longest time between two deliveries
	stopped                        bool          // nothing more is published
}

func startClient(url string) (*client, error) {
	conn, err := amqp.Dial(url)
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	c := &client{ch: ch, closed: ch.NotifyClose(make(chan *amqp.Error, 1))}
	_, err = ch.QueueDeclare(demoQueue, true, false, false, false, nil)
	if err := errors.Join(err, ch.Confirm(false)); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(demoQueue, "", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	go c.countConfirms(ch.NotifyPublish(make(chan amqp.Confirmation, messagesPerStep)))
	go c.consume(deliveries)
	go c.publish()
	return c, nil
}

func (c *client) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *client) publish() {
	defer c.locked(func() { c.stopped = true })
	for i := 0; !c.stopping.Load(); i++ {
		if c.ch.Publish("", demoQueue, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(i))}) != nil {
			return
		}
		c.locked(func() { c.published++ })
		time.Sleep(time.Millisecond)
	}
}

func (c *client) countConfirms(confirms <-chan amqp.Confirmation) {
	for x := range confirms {
		if x.Ack {
			c.locked(func() { c.confirmed++ })
		}
	}
}

func (c *client) consume(deliveries <-chan amqp.Delivery) {
	last := time.Now()
	for m := range deliveries {
		c.locked(func() {
			if m.Redelivered || string(m.Body) != strconv.Itoa(c.consumed) {
				c.misplaced++
			}
			c.consumed++
			c.pause = max(c.pause, time.Since(last))
		})
		last = time.Now()
		_ = m.Ack(false) // await reports a closed channel
	}
}

// await waits until the counts meet a condition, and returns them.
func (c *client) await(ctx context.Context, what string, met func(counts) bool) (n counts, err error) {
	err = localpair.Await(ctx, what, func() error {
		c.locked(func() { n = c.counts })
		if met(n) || c.ch.IsClosed() {
			return nil
		}
		return fmt.Errorf("published %d, confirmed %d, consumed %d", n.published, n.confirmed, n.consumed)
	})
	if c.ch.IsClosed() {
		return n, fmt.Errorf("the demo failed: the client was disconnected: %v", <-c.closed)
	}
	return n, err
}

// awaitMore waits until further messages are published and consumed. It returns the longest pause since its
// last call.
func (c *client) awaitMore(ctx context.Context, messages int) (time.Duration, error) {
	c.locked(func() { messages += c.published })
	n, err := c.await(ctx, "the client consumes", func(n counts) bool { return n.consumed >= messages })
	c.locked(func() { c.pause = 0 })
	return n.pause, err
}

// finish stops publishing, and waits for the last confirms and deliveries.
func (c *client) finish(ctx context.Context) (counts, error) {
	c.stopping.Store(true)
	return c.await(ctx, "everything is consumed", func(n counts) bool { return n.stopped && min(n.confirmed, n.consumed) >= n.published })
}
