package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

var ctx = context.Background()

func main() {
	rmq.SetSlogHandler(slog.DiscardHandler) // the library logs the errors that it recovers from
	switch os.Args[1] {
	case "basics":
		basics(connect(os.Getenv("AMQP_URL"), nil))
	case "failover":
		count, err := strconv.Atoi(os.Args[2])
		check(err)
		failover(count)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// must is the value of a call that may not fail.
func must[T any](value T, err error) T {
	check(err)
	return value
}

// connect logs in anonymously, which is the library's default.
func connect(url string, o *rmq.AmqpConnOptions) *rmq.AmqpConnection {
	return must(rmq.NewEnvironment(strings.TrimSuffix(url, "/"), o).NewConnection(ctx))
}

func declare(c *rmq.AmqpConnection, queue string) {
	must(c.Management().DeclareQueue(ctx, &rmq.QuorumQueueSpecification{Name: queue}))
}

func to(c *rmq.AmqpConnection, target rmq.ITargetAddress) *rmq.Publisher {
	return must(c.NewPublisher(ctx, target, nil))
}

func from(c *rmq.AmqpConnection, queue string, credit int32) *rmq.Consumer {
	return must(c.NewConsumer(ctx, queue, &rmq.ConsumerOptions{InitialCredits: credit}))
}

func text(m *amqp.Message) string { return string(m.GetData()) }

func accept(d *rmq.DeliveryContext) *amqp.Message {
	check(d.Accept(ctx))
	return d.Message()
}

func say(format string, values ...any) { fmt.Printf(format+"\n", values...) }
