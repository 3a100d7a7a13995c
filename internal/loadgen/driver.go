package loadgen

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// StampBytes is the size of the publish timestamp that begins every message body.
const StampBytes = 8

// At full speed, one message in sampledOneOf has its latency recorded. At a fixed rate, all do.
const sampledOneOf = 7

// Traffic describes the messages of one producer or consumer.
type Traffic struct {
	Exchange string
	Bytes    int // the size of a body; at least StampBytes
	Window   int // unconfirmed publishes
	Prefetch int
	AckEvery int                         // deliveries per ack
	Rate     int                         // publishes per second; 0 for as many as confirms allow
	Headers  func(tag uint64) amqp.Table // may be nil
	// Configure interprets a URL in place of the client library, and returns the one to dial. May be nil.
	Configure func(url string, c *amqp.Config) (string, error)
}

// dialing limits concurrent handshakes: of thousands at once, some would exceed a broker's timeout.
var dialing = make(chan struct{}, 16)

// Dial opens a connection and a channel.
func Dial(url string) (*amqp.Connection, *amqp.Channel, error) { return Traffic{}.dial(url) }

func (x Traffic) dial(url string) (_ *amqp.Connection, _ *amqp.Channel, err error) {
	config := amqp.Config{Heartbeat: time.Minute, Properties: amqp.Table{"connection_name": "understudy bench"}}
	if x.Configure != nil {
		if url, err = x.Configure(url, &config); err != nil {
			return nil, nil, err
		}
	}
	dialing <- struct{}{}
	defer func() { <-dialing }()
	conn, err := amqp.DialConfig(url, config)
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		_ = conn.Close()
	}
	return conn, ch, err
}

// Examine checks a body's size, and that it was not published before the previous one. It returns
// the publish timestamp in the body.
func (x Traffic) Examine(body []byte, previous int64) (int64, error) {
	if len(body) != x.Bytes {
		return 0, fmt.Errorf("a message has %d bytes instead of %d", len(body), x.Bytes)
	}
	at := int64(binary.BigEndian.Uint64(body))
	if at < previous {
		return 0, errors.New("a message arrived out of order")
	}
	return at, nil
}

// interval returns the time between two publishes, or 0 at full speed.
func (x Traffic) interval(m *Meter) time.Duration {
	if d := m.Interval.Load(); d > 0 || x.Rate == 0 {
		return time.Duration(d)
	}
	return time.Second / time.Duration(x.Rate)
}

func (x Traffic) sampled(m *Meter, n uint64) bool {
	return m.Sampling.Load() && (x.interval(m) > 0 || n%sampledOneOf == 0)
}

// session runs work on a new channel, whose connection is closed when ctx ends or work returns. If
// work returns before ctx ends, the measurement fails with the cause.
func (x Traffic) session(ctx context.Context, m *Meter, role, url string, work func(*amqp.Channel) error) {
	conn, ch, err := x.dial(url)
	if err == nil {
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		hangUp := func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }
		defer context.AfterFunc(ctx, hangUp)()
		err = work(ch)
		hangUp()
		select {
		case cause := <-closed:
			if cause != nil {
				err = cause
			}
		default:
		}
	}
	if ctx.Err() == nil {
		m.Fail(fmt.Errorf("%s: %w", role, err))
	}
}

// Produce publishes to the routing keys in turn until ctx ends.
func (x Traffic) Produce(ctx context.Context, m *Meter, url string, keys []string) {
	var confirms sync.WaitGroup
	defer confirms.Wait()
	x.session(ctx, m, "publisher", url, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		w := NewWindow(x.Window)
		acks := ch.NotifyPublish(make(chan amqp.Confirmation, x.Window))
		confirms.Go(func() { x.countConfirms(m, acks, w) })
		return x.publish(ctx, m, ch, w, keys)
	})
}

func (x Traffic) publish(ctx context.Context, m *Meter, ch *amqp.Channel, w *Window, keys []string) error {
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, x.Bytes)}
	var due time.Time
	for tag := uint64(1); w.Enter(func() {}); tag++ {
		m.Await(ctx, func() { due = time.Time{} })
		now := time.Now()
		if interval := x.interval(m); interval > 0 {
			if due.IsZero() {
				due = now.Add(-rand.N(interval)) // producers do not publish in step
			}
			due = due.Add(interval)
			now = due
			Wait(ctx, time.Until(now))
		}
		w.Sent(tag, now)
		binary.BigEndian.PutUint64(message.Body, uint64(Stamp(now)))
		if x.Headers != nil {
			message.Headers = x.Headers(tag)
		}
		if err := ch.PublishWithContext(ctx, x.Exchange, keys[tag%uint64(len(keys))], false, false, message); err != nil {
			return err
		}
		m.Published.Add(1)
	}
	return amqp.ErrClosed
}

func (x Traffic) countConfirms(m *Meter, acks <-chan amqp.Confirmation, w *Window) {
	defer w.End()
	for a := range acks {
		if !a.Ack {
			m.Fail(errors.New("the broker rejected a message (nack): check the policies and limits that apply to the queues"))
			continue
		}
		m.Confirmed.Add(1)
		if x.sampled(m, a.DeliveryTag) {
			m.SampleConfirm(w.Since(a.DeliveryTag))
		}
		w.Leave(1)
	}
}

// Consume consumes from the queues and acknowledges until ctx ends. It calls m.Consuming.Done.
func (x Traffic) Consume(ctx context.Context, m *Meter, url string, queues []string) {
	subscribed := sync.OnceFunc(m.Consuming.Done)
	defer subscribed()
	x.session(ctx, m, "consumer", url, func(ch *amqp.Channel) error {
		if err := ch.Qos(x.Prefetch, 0, false); err != nil {
			return err
		}
		in, err := consumeAll(ctx, ch, queues)
		subscribed()
		if err != nil {
			return err
		}
		var newest int64
		var n uint64
		for d := range in {
			if len(queues) > 1 {
				newest = 0 // queues keep no order among each other
			}
			if newest, err = x.Examine(d.Body, newest); err != nil {
				return err
			}
			n++
			if x.sampled(m, n) {
				m.SampleDelivery(Age(newest))
			}
			m.Consumed.Add(1)
			if n%uint64(x.AckEvery) == 0 {
				_ = d.Ack(x.AckEvery > 1) // a broken connection ends the deliveries
			}
		}
		return errors.New("the broker cancelled the consumer: was its queue deleted?")
	})
}

// Awaited reports whether a client waits for the response to request i of n. A client that is
// thousands of requests ahead of RabbitMQ may hear nothing until it times out.
func Awaited(i, n int) bool { return i == n-1 || i%50 == 49 }

// consumeAll consumes from all queues on one channel, and merges their deliveries until ctx ends.
func consumeAll(ctx context.Context, ch *amqp.Channel, queues []string) (<-chan amqp.Delivery, error) {
	all := make(chan amqp.Delivery)
	var open sync.WaitGroup
	defer func() {
		go func() {
			open.Wait()
			close(all)
		}()
	}()
	for i, queue := range queues {
		one, err := ch.Consume(queue, "", false, false, false, !Awaited(i, len(queues)), nil)
		if err != nil || len(queues) == 1 {
			return one, err
		}
		open.Go(func() {
			for d := range one {
				select {
				case all <- d:
				case <-ctx.Done():
				}
			}
		})
	}
	return all, nil
}
