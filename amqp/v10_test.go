package amqp_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
)

// dial10 connects go-amqp, and begins a session.
func dial10(t *testing.T, address string) (context.Context, *amqp10.Session) {
	t.Helper()
	ctx, _, session, _ := connect10(t, address, nil)
	return ctx, session
}

func sender10(t *testing.T, ctx context.Context, s *amqp10.Session, target string) *amqp10.Sender {
	t.Helper()
	sender, err := s.NewSender(ctx, target, nil)
	if err != nil {
		t.Fatal(err)
	}
	return sender
}

func receiver10(t *testing.T, ctx context.Context, s *amqp10.Session, source string, o *amqp10.ReceiverOptions) *amqp10.Receiver {
	t.Helper()
	receiver, err := s.NewReceiver(ctx, source, o)
	if err != nil {
		t.Fatal(err)
	}
	return receiver
}

func TestAClientOfAMQP10SendsAndReceives(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "orders")
	big := strings.Repeat("0123456789", 200_000)
	bodies := []string{"", "one", strings.Repeat("x", 300), big}
	for _, body := range bodies {
		m := amqp10.NewMessage([]byte(body))
		m.Header = &amqp10.MessageHeader{Durable: true, Priority: 4}
		m.Properties = &amqp10.MessageProperties{MessageID: "id", Subject: ptr("about")}
		m.ApplicationProperties = map[string]any{"n": int64(7)}
		if err := sender.Send(ctx, m, nil); err != nil {
			t.Fatal(err)
		}
	}
	receiver := receiver10(t, ctx, session, "/queues/orders", nil)
	for _, body := range bodies {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if string(m.GetData()) != body || m.ApplicationProperties["n"] != int64(7) ||
			*m.Properties.Subject != "about" || !m.Header.Durable {
			t.Errorf("%d octets came as %d, %+v, %+v", len(body), len(m.GetData()), m.Header, m.Properties)
		}
		if err := receiver.AcceptMessage(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAPublisherIsNotifiedThatItsQueueIsGone(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "q")
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil); err != nil {
		t.Fatal(err)
	}
	if status, _ := manage(t, ctx, session).ask("DELETE", "/queues/q", nil); status != "200" {
		t.Fatal(status)
	}
	var gone *amqp10.LinkError
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil); !errors.As(err, &gone) ||
		gone.RemoteErr.Condition != "amqp:resource-deleted" {
		t.Errorf("a message to a deleted queue comes to %v", err)
	}
}

func ptr[T any](v T) *T { return &v }

func TestMessagesGoFromOneVersionToTheOther(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "q")
	m := amqp10.NewMessage([]byte("from 1.0"))
	m.Header = &amqp10.MessageHeader{Durable: true}
	m.ApplicationProperties = map[string]any{"n": int64(7)}
	if err := sender.Send(ctx, m, nil); err != nil {
		t.Fatal(err)
	}
	over091 := channel(t, dial(t, address))
	got, ok, err := over091.Get("q", true)
	if err != nil || !ok || string(got.Body) != "from 1.0" || got.DeliveryMode != 2 || got.Headers["n"] != int64(7) {
		t.Fatalf("over 0-9-1 came %+v, %v, %v", got, ok, err)
	}
	if err := over091.PublishWithContext(ctx, "", "q", false, false, amqp091.Publishing{
		Body:      []byte("from 0-9-1"),
		MessageId: "m",
		Headers:   amqp091.Table{"k": "v"},
	}); err != nil {
		t.Fatal(err)
	}
	receiver := receiver10(t, ctx, session, "q", nil)
	back, err := receiver.Receive(ctx, nil)
	if err != nil || string(back.GetData()) != "from 0-9-1" || back.Properties.MessageID != "m" || back.ApplicationProperties["k"] != "v" {
		t.Fatalf("over 1.0 came %+v, %v", back, err)
	}
}

// An AMQP 1.0 client omits the priority field when it means the default, 4.
func TestPrioritiesOrderMessagesOfBothVersions(t *testing.T) {
	_, _, address := serve(t, nil)
	over091 := channel(t, dial(t, address))
	if _, err := over091.QueueDeclare("p", true, false, false, false, amqp091.Table{"x-max-priority": int32(9)}); err != nil {
		t.Fatal(err)
	}
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "p")
	for _, priority := range []uint8{0, 4, 9, 3, 5} {
		m := amqp10.NewMessage([]byte{'0' + priority})
		m.Header = &amqp10.MessageHeader{Priority: priority}
		if err := sender.Send(ctx, m, nil); err != nil {
			t.Fatal(err)
		}
	}
	var order string
	for range 5 {
		got, _, err := over091.Get("p", true)
		if err != nil {
			t.Fatal(err)
		}
		order += string(got.Body)
	}
	if order != "95430" {
		t.Errorf("they came as %s", order)
	}
}

func TestOutcomesOfAReceiver(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "q")
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil); err != nil {
		t.Fatal(err)
	}
	receiver := receiver10(t, ctx, session, "q", nil)
	for i, settle := range []func(*amqp10.Message) error{
		func(m *amqp10.Message) error { return receiver.ReleaseMessage(ctx, m) },
		func(m *amqp10.Message) error {
			return receiver.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true})
		},
		func(m *amqp10.Message) error { return receiver.RejectMessage(ctx, m, nil) },
	} {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		if m.Header.FirstAcquirer != (i == 0) {
			t.Errorf("delivery %d says first-acquirer=%v", i+1, m.Header.FirstAcquirer)
		}
		if failed := []uint32{0, 0, 1}[i]; m.Header.DeliveryCount != failed {
			t.Errorf("delivery %d says that %d failed before it, and %d did", i+1, m.Header.DeliveryCount, failed)
		}
		if err := settle(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("next")), nil); err != nil {
		t.Fatal(err)
	}
	if m, err := receiver.Receive(ctx, nil); err != nil || string(m.GetData()) != "next" {
		t.Errorf("behind a rejected message came %v, %v", m, err)
	}
}

func TestAPublisherGetsTheOutcomeOfItsMessage(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	nowhere := sender10(t, ctx, session, "/exchanges/amq.direct/nobody")
	receipt, err := nowhere.SendWithReceipt(ctx, amqp10.NewMessage([]byte("x")), nil)
	if err != nil {
		t.Fatal(err)
	}
	state, err := receipt.Wait(ctx)
	if _, released := state.(*amqp10.StateReleased); !released {
		t.Errorf("a message that no queue takes is %T, %v", state, err)
	}
	anonymous := sender10(t, ctx, session, "")
	sender10(t, ctx, session, "there")
	m := amqp10.NewMessage([]byte("x"))
	m.Properties = &amqp10.MessageProperties{To: ptr("/queues/there")}
	if err := anonymous.Send(ctx, m, nil); err != nil {
		t.Error(err)
	}
}

func TestALinkToNothingIsRefusedAlone(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	sender := sender10(t, ctx, session, "q")
	for _, target := range []string{"/queues/missing", "/exchanges/missing/k", "/exchanges/", "/other/x"} {
		var refused *amqp10.Error
		if _, err := session.NewSender(ctx, target, nil); !errors.As(err, &refused) ||
			(refused.Condition != "amqp:not-found" && refused.Condition != "amqp:invalid-field") {
			t.Errorf("a sender to %s: %v", target, err)
		}
	}
	if _, err := session.NewReceiver(ctx, "/queues/missing", nil); err == nil {
		t.Error("a receiver from a missing queue is attached")
	}
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil); err != nil {
		t.Errorf("another link of the session: %v", err)
	}
}

func TestManyMessagesOverManyLinks(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	const links, each = 5, 3000
	done := make(chan error, 2*links)
	for i := range links {
		queue := fmt.Sprint("q", i)
		sender := sender10(t, ctx, session, queue)
		receiver := receiver10(t, ctx, session, queue, &amqp10.ReceiverOptions{Credit: 100})
		go func() {
			for n := range each {
				if err := sender.Send(ctx, amqp10.NewMessage([]byte(fmt.Sprint(n))), &amqp10.SendOptions{Settled: n%3 == 0}); err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
		go func() {
			for n := range each {
				m, err := receiver.Receive(ctx, nil)
				if err == nil && string(m.GetData()) != fmt.Sprint(n) {
					err = fmt.Errorf("%s came where %d was due", m.GetData(), n)
				}
				if err == nil {
					err = receiver.AcceptMessage(ctx, m)
				}
				if err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range 2 * links {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}
