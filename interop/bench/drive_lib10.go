package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	amqp10 "github.com/Azure/go-amqp"
)

// drive10 runs work on a go-amqp session. Any error before ctx ends fails the measurement.
func drive10(ctx context.Context, m *meter, url string, work func(*amqp10.Session) error) {
	conn, err := amqp10.Dial(ctx, url, nil)
	if err != nil {
		m.Fail(err)
		return
	}
	defer conn.Close()
	s, err := conn.NewSession(ctx, nil)
	if err == nil {
		err = work(s)
	}
	if ctx.Err() == nil {
		m.Fail(err)
	}
}

// lib10Produce publishes with go-amqp as fast as outcomes allow, until ctx ends.
func lib10Produce(ctx context.Context, l load, m *meter, url string, queues []string) {
	drive10(ctx, m, url, func(s *amqp10.Session) error {
		link, err := s.NewSender(ctx, "/queues/"+queues[0], nil)
		message := &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{make([]byte, l.bytes)}}
		receipts := make([]amqp10.SendReceipt, l.window)
		for n := 0; err == nil; n++ {
			m.Await(ctx, func() {})
			if n >= l.window {
				state, err := receipts[n%l.window].Wait(ctx)
				if _, ok := state.(*amqp10.StateAccepted); !ok {
					return errors.Join(err, fmt.Errorf("a publish came to %v", state))
				}
				m.Confirmed.Add(1)
			}
			binary.BigEndian.PutUint64(message.Data[0], uint64(time.Now().UnixNano()))
			receipts[n%l.window], err = link.SendWithReceipt(ctx, message, nil)
			m.Published.Add(1)
		}
		return err
	})
}

// lib10Consume receives and accepts messages with go-amqp until ctx ends.
func lib10Consume(ctx context.Context, l load, m *meter, url string, queues []string) {
	m.Consuming.Done() // the queue keeps messages that arrive before the receiver attaches
	drive10(ctx, m, url, func(s *amqp10.Session) error {
		link, err := s.NewReceiver(ctx, "/queues/"+queues[0], &amqp10.ReceiverOptions{Credit: int32(l.prefetch)})
		for err == nil {
			var message *amqp10.Message
			if message, err = link.Receive(ctx, nil); err == nil {
				m.Consumed.Add(1)
				err = link.AcceptMessage(ctx, message)
			}
		}
		return err
	})
}
