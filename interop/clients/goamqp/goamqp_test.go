package goamqp

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const timeout = 2 * time.Minute

func dial(t *testing.T, ctx context.Context, node *harness.Node) *amqp.Session {
	t.Helper()
	conn, err := amqp.Dial(ctx, "amqp://"+node.AMQP, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	return session
}

// TestDurableMessagesOutliveKill9AndServeBothVersions publishes over AMQP 1.0, kills the node as
// soon as all is accepted, and consumes one half over each version.
func TestDurableMessagesOutliveKill9AndServeBothVersions(t *testing.T) {
	const messages = 10_000
	node := harness.Start(t, harness.Options{Nodes: 1}).Node(1)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	publish(t, ctx, dial(t, ctx, node), messages)
	node.Kill9()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	if err := node.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	consume(t, ctx, dial(t, ctx, node), messages/2)
	consume091(t, node, messages/2, messages)
}

func TestDurableMessagesPassThroughACutSidecar(t *testing.T) {
	const messages = 10_000
	sidecar := harness.BehindCutSidecar(t, harness.Start(t, harness.Options{}).Node(1))
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	publish(t, ctx, dial(t, ctx, sidecar), messages)
	consume(t, ctx, dial(t, ctx, sidecar), messages/2)
	consume091(t, sidecar, messages/2, messages)
}

// consume accepts the first messages, which must come in order.
func consume(t *testing.T, ctx context.Context, s *amqp.Session, messages int) {
	t.Helper()
	receiver, err := s.NewReceiver(ctx, "/queues/orders", &amqp.ReceiverOptions{Credit: 100})
	if err != nil {
		t.Fatal(err)
	}
	for n := range messages {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if string(m.GetData()) != strconv.Itoa(n) {
			t.Fatalf("message %q came where %d was due", m.GetData(), n)
		}
		if err := receiver.AcceptMessage(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
	if err := receiver.Close(ctx); err != nil { // this requeues the messages that the receiver had prefetched
		t.Fatal(err)
	}
}

// publish pipelines the messages, and then waits for all their outcomes.
func publish(t *testing.T, ctx context.Context, s *amqp.Session, messages int) {
	t.Helper()
	sender, err := s.NewSender(ctx, "orders", nil)
	if err != nil {
		t.Fatal(err)
	}
	var receipts []amqp.SendReceipt
	for n := range messages {
		m := amqp.NewMessage([]byte(strconv.Itoa(n)))
		m.Header = &amqp.MessageHeader{Durable: true}
		receipt, err := sender.SendWithReceipt(ctx, m, nil)
		if err != nil {
			t.Fatal(err)
		}
		receipts = append(receipts, receipt)
	}
	for n, r := range receipts {
		state, err := r.Wait(ctx)
		if _, accepted := state.(*amqp.StateAccepted); !accepted {
			t.Fatalf("message %d is %T, %v", n, state, err)
		}
	}
}

func consume091(t *testing.T, node *harness.Node, from, to int) {
	t.Helper()
	conn, err := amqp091.Dial(node.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // the test is over
	channel, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	deliveries, err := channel.Consume("orders", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	late := time.After(timeout)
	for n := from; n < to; n++ {
		select {
		case d := <-deliveries:
			if string(d.Body) != strconv.Itoa(n) || d.DeliveryMode != amqp091.Persistent {
				t.Fatalf("message %q of mode %d came where %d was due", d.Body, d.DeliveryMode, n)
			}
			if err := d.Ack(false); err != nil {
				t.Fatal(err)
			}
		case <-late:
			t.Fatalf("message %d does not come", n)
		}
	}
}
