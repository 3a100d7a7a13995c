package main

import (
	"os"
	"strconv"
	"time"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

func itoa(n int) string { return strconv.Itoa(n) }

// failover sends and receives numbered messages while a node dies. The library reconnects to its
// only address, a balancer's, and reopens the publisher and the consumer. The application resends
// messages that got no outcome.
func failover(count int) {
	c := connect(os.Getenv("AMQP_BALANCED"), &rmq.AmqpConnOptions{
		Properties: map[string]any{"x-session-id": os.Getenv("AMQP_SESSION")},
		RecoveryConfiguration: &rmq.RecoveryConfiguration{
			ActiveRecovery:           true,
			BackOffReconnectInterval: 1100 * time.Millisecond,
			MaxReconnectAttempts:     10,
		},
	})
	changes := make(chan *rmq.StateChanged, 10)
	c.NotifyStatusChange(changes)
	go func() {
		for change := range changes {
			if _, open := change.To.(*rmq.StateOpen); open {
				say("reconnected")
			}
		}
	}()
	declare(c, "failover.q")
	all := make(chan struct{})
	go receive(must(c.NewConsumer(ctx, "failover.q", &rmq.ConsumerOptions{ReceiverLinkName: "in", InitialCredits: 20})), count, all)
	publisher := to(c, &rmq.QueueAddress{Queue: "failover.q"})
	for n := 1; n <= count; {
		m := rmq.NewMessage([]byte(itoa(n)))
		m.Annotations = amqp.Annotations{"x-opt-dedup-id": itoa(n)}
		if _, err := publisher.Publish(ctx, m); err != nil {
			time.Sleep(50 * time.Millisecond) // the library is reconnecting
			say("published %d again", n)
			continue
		}
		say("confirmed %d", n)
		n++
	}
	<-all
	say("done")
	select {} // keep receiving redeliveries
}

func receive(consumer *rmq.Consumer, count int, all chan<- struct{}) {
	received := map[string]bool{}
	for {
		d, err := consumer.Receive(ctx)
		if err != nil {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		again := ""
		if !d.Message().Header.FirstAcquirer {
			again = " again"
		}
		say("received %s%s", text(d.Message()), again)
		_ = d.Accept(ctx) // after an error the message is redelivered
		if n := len(received); n < count {
			if received[text(d.Message())] = true; len(received) == count {
				close(all)
			}
		}
	}
}
