package bridge

import (
	"context"
	"fmt"

	"github.com/understudy-mq/understudy/amqp/convert"
)

// This file lets package bridgetest use the clients of a bridge.

// Raw is a message as a client sends or receives it. With AMQP 1.0, Body has all sections.
type Raw struct{ Properties, Body []byte }

func testEnd(uri, protocol, queue string) (*world, place, *terminus, error) {
	guard, _ := NewGuard(nil)
	at, err := parseURI(uri, protocol)
	return &world{guard: guard}, at, &terminus{queue: queue, address: convert.Queue(queue)}, err
}

var tester = caller{vhost: "/", title: "test"}

// SendRaw declares a queue and publishes a message to it.
func SendRaw(ctx context.Context, uri, protocol, queue string, m Raw) error {
	w, at, to, err := testEnd(uri, protocol, queue)
	if err != nil {
		return err
	}
	return w.deposit(ctx, at, tester, to, &parcel{is10: protocol == amqp10, properties: m.Properties, body: m.Body, id: "test"})
}

// ReceiveRaw takes n messages from a queue.
func ReceiveRaw(ctx context.Context, uri, protocol, queue string, n int) (list []Raw, err error) {
	w, at, from, err := testEnd(uri, protocol, queue)
	var s source
	if err == nil && protocol == amqp10 {
		s, err = w.source10(ctx, at, from, tester, n, nil)
	} else if err == nil {
		s, err = w.consumer091(ctx, at, from, tester, n, nil)
	}
	if err != nil {
		return nil, err
	}
	defer s.leave()
	for len(list) < n {
		select {
		case m := <-s.messages():
			list = append(list, Raw{m.properties, m.body})
			s.settle(m)
		case <-ctx.Done():
			return nil, fmt.Errorf("%d of %d messages: %w", len(list), n, ctx.Err())
		}
	}
	return list, nil
}
