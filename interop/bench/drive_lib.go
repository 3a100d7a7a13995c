package bench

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

// dialing bounds the handshakes under way: of thousands at once, some would take longer than a broker allows.
var dialing = make(chan struct{}, 16)

// dialLib opens a connection of the client library and a channel.
func dialLib(url string) (*amqp.Connection, *amqp.Channel, error) {
	dialing <- struct{}{}
	defer func() { <-dialing }()
	conn, err := amqp.DialConfig(url, amqp.Config{Heartbeat: time.Minute}) // as brokers suggest
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	return conn, ch, err
}

// libProduce publishes with amqp091-go until ctx ends, at the load's rate if it has one.
func libProduce(ctx context.Context, l load, m *meter, url string, queues []string) {
	conn, ch, err := dialLib(url)
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		m.fail(err)
		return
	}
	w := newWindow(l.window)
	acks := ch.NotifyPublish(make(chan amqp.Confirmation, l.window))
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer w.end()
		libConfirms(ctx, l, m, acks, w)
	}()
	stop := context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)); w.end() })
	defer stop()
	body := make([]byte, l.bytes)
	var due time.Time
	for tag := uint64(1); w.enter(func() {}); tag++ {
		m.await(ctx, func() { due = time.Time{} })
		now := time.Now()
		if between := m.between(l); between > 0 {
			if due.IsZero() {
				due = now.Add(-rand.N(between)) // producers do not keep step
			}
			// Latency counts from when the publish was due, so that a stall is not hidden.
			due = due.Add(between)
			now = due
			wait(ctx, time.Until(now))
		}
		w.stamp(tag, now)
		binary.BigEndian.PutUint64(body, uint64(now.UnixNano()))
		if ch.PublishWithContext(ctx, l.exchange(), queues[tag%uint64(len(queues))], false, false, amqp.Publishing{Headers: l.headers(tag), DeliveryMode: amqp.Persistent, Body: body}) != nil {
			break // the reader of the confirms tells
		}
		m.published.Add(1)
	}
	<-read
}

func libConfirms(ctx context.Context, l load, m *meter, acks <-chan amqp.Confirmation, w *window) {
	for a := range acks {
		if !a.Ack {
			m.fail(fmt.Errorf("publish %d was refused", a.DeliveryTag))
			return
		}
		m.confirmed.Add(1)
		if m.on.Load() && (m.between(l) > 0 || a.DeliveryTag%7 == 0) {
			m.sample(&m.confirms, w.since(a.DeliveryTag))
		}
		w.leave(1)
	}
	if ctx.Err() == nil {
		m.fail(errors.New("producer: the channel was closed"))
	}
}

// libConsume takes and acknowledges with amqp091-go until ctx ends.
func libConsume(ctx context.Context, l load, m *meter, url string, queues []string) {
	conn, ch, err := dialLib(url)
	if err == nil {
		err = ch.Qos(l.prefetch, 0, false)
	}
	var in <-chan amqp.Delivery
	if err == nil {
		in, err = consumeAll(ctx, ch, queues)
	}
	m.consuming.Done()
	if err != nil {
		m.fail(err)
		return
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	defer stop()
	newest, n := int64(0), 0
	for d := range in {
		if len(queues) > 1 {
			newest = 0 // they keep no order among each other
		}
		if newest, err = l.examine(d.Body, newest); err != nil {
			m.fail(err)
			return
		}
		if n++; m.on.Load() && (m.between(l) > 0 || n%7 == 0) {
			m.sample(&m.e2es, time.Duration(time.Now().UnixNano()-newest))
		}
		m.consumed.Add(1)
		if n%l.ackEvery == 0 {
			_ = d.Ack(l.ackEvery > 1) // a broken connection ends the deliveries
		}
	}
	if ctx.Err() == nil {
		m.fail(errors.New("consumer: the channel was closed"))
	}
}

// consumeAll consumes from all queues on one channel, and answers what comes of them until ctx ends.
func consumeAll(ctx context.Context, ch *amqp.Channel, queues []string) (<-chan amqp.Delivery, error) {
	all := make(chan amqp.Delivery)
	var open sync.WaitGroup
	defer func() { go func() { open.Wait(); close(all) }() }()
	for i, queue := range queues {
		one, err := ch.Consume(queue, "", false, false, false, !awaited(i, len(queues)), nil)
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
