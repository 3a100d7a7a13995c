package standby

import (
	"context"
	"errors"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openChannel returns a channel with a prefetch, on a connection of its own.
func openChannel(t *testing.T, n *harness.Node, vhost string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost})
	must(t, err)
	t.Cleanup(func() { drop(conn) })
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Qos(prefetch, 0, false))
	return ch
}

func declare(t *testing.T, ch *amqp.Channel, queueType string, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
		must(t, err)
	}
}

// receiver10 attaches an AMQP 1.0 receiver to a queue, or to a stream from its first message on.
func receiver10(ctx context.Context, address, queue string, stream bool) (*amqp10.Conn, *amqp10.Receiver, error) {
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+address, nil)
	if err != nil {
		return nil, nil, err
	}
	options := &amqp10.ReceiverOptions{Credit: prefetch}
	if stream {
		options.Filters = []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, amqp10.Symbol("first"))}
	}
	var r *amqp10.Receiver
	s, err := conn.NewSession(ctx, nil)
	if err == nil {
		r, err = s.NewReceiver(ctx, "/queues/"+queue, options)
	}
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return conn, r, nil
}
