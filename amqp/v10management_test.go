package amqp_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
)

// manager sends requests to /management, as RabbitMQ's client libraries do.
type manager struct {
	t        *testing.T
	ctx      context.Context
	sender   *amqp10.Sender
	receiver *amqp10.Receiver
	asked    int
}

func manage(t *testing.T, ctx context.Context, s *amqp10.Session) *manager {
	t.Helper()
	settled, first := amqp10.SenderSettleModeSettled, amqp10.ReceiverSettleModeFirst
	sender, err := s.NewSender(ctx, "/management", &amqp10.SenderOptions{
		Name:           "pair",
		SettlementMode: &settled,
		Properties:     map[string]any{"paired": true},
	})
	if err != nil {
		t.Fatal(err)
	}
	receiver, err := s.NewReceiver(ctx, "/management", &amqp10.ReceiverOptions{
		Name: "pair", RequestedSenderSettleMode: &settled, SettlementMode: &first, Credit: 10, Properties: map[string]any{"paired": true},
	})
	if err != nil {
		t.Fatal(err)
	}
	return &manager{t: t, ctx: ctx, sender: sender, receiver: receiver}
}

// ask sends a request, and returns the status and the body of its response.
func (m *manager) ask(method, path string, body any) (status string, answer any) {
	m.t.Helper()
	m.asked++
	id := fmt.Sprint("request ", m.asked)
	reply := "$me"
	if body == nil {
		body = amqp10.Null{}
	}
	request := &amqp10.Message{
		Value:      body,
		Properties: &amqp10.MessageProperties{MessageID: id, To: &path, Subject: &method, ReplyTo: &reply},
	}
	if err := m.sender.Send(m.ctx, request, &amqp10.SendOptions{Settled: true}); err != nil {
		m.t.Fatal(err)
	}
	response, err := m.receiver.Receive(m.ctx, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	if response.Properties.CorrelationID != id || response.ApplicationProperties["http:response"] != "1.1" {
		m.t.Errorf("%s %s is answered by %+v", method, path, response.Properties)
	}
	return *response.Properties.Subject, response.Value
}

func TestClientsManageQueuesExchangesAndBindings(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	m := manage(t, ctx, session)
	type object = map[string]any
	count := func(n uint64) object { return object{"message_count": n} }
	for _, x := range []struct {
		method, path string
		body         any
		status, says string
	}{
		{"GET", "/queues/a%20b", nil, "404", "no queue 'a b' in vhost '/'"},
		{"PUT", "/queues/a%20b", object{"arguments": object{"x-max-length": int64(5)}}, "201", "map[x-max-length:5]"},
		{"PUT", "/queues/a%20b", object{"arguments": object{"x-max-length": int64(5)}}, "200", "name:a b"},
		{"PUT", "/queues/a%20b", object{}, "409", "inequivalent arg 'x-max-length'"},
		{"PUT", "/queues/other", object{"arguments": object{"x-max-length": "many"}}, "409", "x-max-length"},
		{"PUT", "/queues/amq.mine", object{}, "403", "reserved prefix"},
		{"PUT", "/queues/", object{}, "400", "has an empty name"},
		{"GET", "/queues/a%20b", nil, "200", "replicas:[one]"},
		{"PUT", "/exchanges/x", object{"type": "topic"}, "204", "<nil>"},
		{"PUT", "/exchanges/x", object{"type": "fanout"}, "409", "inequivalent arg 'type'"},
		{"PUT", "/exchanges/y", object{"type": "none"}, "400", "unknown exchange type"},
		{"POST", "/bindings", object{"source": "x", "destination_queue": "a b", "binding_key": "k.#"}, "204", "<nil>"},
		{"POST", "/bindings", object{
			"source":            "x",
			"destination_queue": "a b",
			"binding_key":       "k.#",
			"arguments":         object{"n": int64(1)},
		}, "204", "<nil>"},
		{"POST", "/bindings", object{"source": "none", "destination_queue": "a b"}, "400", "no exchange 'none'"},
		{"POST", "/bindings", object{"source": "x"}, "400", "destination_queue"},
		{"GET", "/bindings?src=x&dstq=a%20b&key=k.%23", nil, "200", "/bindings/src=x;dstq=a%20b;key=k.%23;args="},
		{"DELETE", "/bindings/src=x;dstq=a%20b;key=k.%23;args=", nil, "204", "<nil>"},
		{"DELETE", "/bindings/src=x;dstq=a%20b;key=k.%23;args=", nil, "204", "<nil>"},
		{"DELETE", "/queues/a%20b/messages", nil, "200", fmt.Sprint(count(0))},
		{"DELETE", "/queues/none/messages", nil, "404", "no queue 'none'"},
		{"PATCH", "/queues/a%20b", nil, "404", "no such operation: PATCH /queues/a%20b"},
	} {
		status, answer := m.ask(x.method, x.path, x.body)
		if status != x.status || !strings.Contains(fmt.Sprint(answer), x.says) {
			t.Errorf("%s %s is answered by %s %v, want %s with %q", x.method, x.path, status, answer, x.status, x.says)
		}
	}
	_, left := m.ask("GET", "/bindings?src=x&dstq=a%20b&key=k.%23", nil)
	list, _ := left.([]any)
	if len(list) != 1 {
		t.Fatalf("left are %v, want the binding with arguments", left)
	}
	if status, _ := m.ask("DELETE", list[0].(object)["location"].(string), nil); status != "204" {
		t.Errorf("the binding with arguments is deleted with %s", status)
	}
	if _, left := m.ask("GET", "/bindings?src=x&dstq=a%20b&key=k.%23", nil); len(left.([]any)) != 0 {
		t.Errorf("left are %v", left)
	}
	if status, answer := m.ask("DELETE", "/queues/a%20b", nil); status != "200" || fmt.Sprint(answer) != fmt.Sprint(count(0)) {
		t.Errorf("the queue is deleted with %s %v", status, answer)
	}
}

func TestADynamicSourceIsAQueueOfItsOwn(t *testing.T) {
	_, m, address := serve(t, nil)
	ctx, session := dial10(t, address)
	receiver, err := session.NewReceiver(ctx, "", &amqp10.ReceiverOptions{DynamicAddress: true})
	if err != nil {
		t.Fatal(err)
	}
	to := receiver.Address()
	if !strings.HasPrefix(to, "/queues/amq.gen-") {
		t.Errorf("its address is %q", to)
	}
	if err := sender10(t, ctx, session, to).Send(ctx, amqp10.NewMessage([]byte("reply")), nil); err != nil {
		t.Fatal(err)
	}
	if got, err := receiver.Receive(ctx, nil); err != nil || string(got.GetData()) != "reply" {
		t.Errorf("%v came, %v", got, err)
	}
	if err := receiver.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if _, there := m.look().Queue("/", strings.TrimPrefix(to, "/queues/")); there {
		t.Error("the queue outlives its link")
	}
}

func TestASourceOfVersion1IsBoundToItsExchange(t *testing.T) {
	_, _, address := serve(t, nil)
	ctx, session := dial10(t, address)
	receiver := receiver10(t, ctx, session, "/topic/orders.#", &amqp10.ReceiverOptions{Credit: 5})
	sender := sender10(t, ctx, session, "/exchanges/amq.topic/orders.new")
	if err := sender.Send(ctx, amqp10.NewMessage([]byte("x")), nil); err != nil {
		t.Fatal(err)
	}
	if got, err := receiver.Receive(ctx, nil); err != nil || string(got.GetData()) != "x" {
		t.Errorf("%v came, %v", got, err)
	}
}
