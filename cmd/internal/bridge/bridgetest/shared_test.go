package bridgetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Every third destination is deleted under its Transfer, whose channel the broker then closes.
func TestTransfersShareConnectionsAndFailAlone(t *testing.T) {
	const queues, messages = 12, 50
	for option, connections := range map[string]int{"": 2, "?channel_max=8": 2 * queues / 4} {
		nodetest.Simulate(t, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			n := startNode(t)
			broker, err := bridge.ParseBroker("amqp://guest:guest@"+nodetest.Address(n, "amqp")+option, nodetest.Host().Network)
			must(err)
			shared, release := broker.Shared()
			defer release()
			ch, err := nodetest.InVhost(t, n, "/").Channel()
			must(err)
			var transfers []*bridge.Transfer
			for i := range queues {
				from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
				for _, name := range []string{from, to} {
					_, err := ch.QueueDeclare(name, true, false, false, false, nil)
					must(err)
				}
				x, err := bridge.OpenTransfer(t.Context(), bridge.TransferOptions{
					From: shared, To: shared, Source: from, Destination: to, Prefetch: messages,
					Inspect: func(context.Context, *bridge.Envelope) bool { return true },
				})
				must(err)
				must(x.Consume(t.Context(), messages))
				transfers = append(transfers, x)
			}
			for m := range queues * messages {
				if m == queues {
					time.Sleep(time.Second)
					for i := 0; i < queues; i += 3 {
						_, err := ch.QueueDelete(fmt.Sprint("to", i), false, false, false)
						must(err)
					}
				}
				must(ch.Publish("", fmt.Sprint("from", m%queues), false, false, amqp.Publishing{Body: fmt.Append(nil, m)}))
			}
			time.Sleep(5 * time.Second)
			_, listed := nodetest.Ask(t, n, "/api/connections?columns=client_properties")
			if got := strings.Count(listed, bridge.FollowTitle); got != connections || len(broker.LocalAddresses()) != connections {
				t.Errorf("with '%s', the transfers have %d connections", option, got)
			}
			for i, x := range transfers {
				x.Close(t.Context())
				queue, first := fmt.Sprint("to", i), i
				if i%3 == 0 {
					queue, first = fmt.Sprint("from", i), i+queues
				}
				for m := first; m < queues*messages; m += queues {
					if d, _, err := ch.Get(queue, true); err != nil || string(d.Body) != fmt.Sprint(m) {
						t.Fatalf("%s has '%s' in place of %d (error: %v)", queue, d.Body, m, err)
					}
				}
			}
		})
	}
}
