package amqp_test

import (
	"bytes"
	"context"
	"net"
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/amqp"
)

// resume10 connects go-amqp to a named session. It also returns the socket, which a test closes to
// lose the connection.
func resume10(t *testing.T, address, name string) (context.Context, *amqp10.Conn, *amqp10.Session, net.Conn) {
	t.Helper()
	return connect10(t, address, map[string]any{"x-session-id": name})
}

func connect10(t *testing.T, address string, properties map[string]any) (context.Context, *amqp10.Conn, *amqp10.Session, net.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	nc, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := amqp10.NewConn(ctx, nc, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	return ctx, conn, session, nc
}

func TestDeliveriesOutliveTheirConnection(t *testing.T) {
	_, m, address := serve(t, nil)
	ctx, conn, session, nc := resume10(t, address, "mine")
	if state := conn.Properties()["x-session-state"]; state != "new" {
		t.Errorf("the session is %v at first", state)
	}
	sender := sender10(t, ctx, session, "q")
	send := func(body string) {
		message := amqp10.NewMessage([]byte(body))
		message.Annotations = amqp10.Annotations{"x-opt-dedup-id": body}
		if err := sender.Send(ctx, message, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, body := range []string{"a", "b", "c", "d"} {
		send(body)
	}
	receive := func(r *amqp10.Receiver) *amqp10.Message {
		t.Helper()
		got, err := r.Receive(ctx, nil)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	options := &amqp10.ReceiverOptions{Name: "in", Credit: 3}
	receiver10(t, ctx, session, "other", nil) // not reattached later: links may return in a different order
	receiver := receiver10(t, ctx, session, "q", options)
	var before []*amqp10.Message
	for range 3 {
		before = append(before, receive(receiver))
	}
	_ = nc.Close()
	ctx, conn, session, _ = resume10(t, address, "mine")
	if about := conn.Properties(); about["x-session-state"] == "new" || about["x-session-inflight-count"] != uint32(3) {
		t.Errorf("the session says of itself %v", about)
	}
	sender = sender10(t, ctx, session, "q")
	send("d") // its outcome may have been lost
	receiver = receiver10(t, ctx, session, "q", options)
	for i := range 4 {
		got := receive(receiver)
		if i < 3 && (!bytes.Equal(got.DeliveryTag, before[i].DeliveryTag) || got.Header.FirstAcquirer ||
			string(got.GetData()) != string(before[i].GetData())) {
			t.Errorf("delivery %d is %q under tag %x, was %q under %x",
				i, got.GetData(), got.DeliveryTag, before[i].GetData(), before[i].DeliveryTag)
		}
		if lost := i < 3; lost != (got.Header.DeliveryCount == 1) { // JMS derives its redelivered flag from delivery-count
			t.Errorf("delivery %d says that %d failed before it", i, got.Header.DeliveryCount)
		}
		if i == 3 && (string(got.GetData()) != "d" || !got.Header.FirstAcquirer || got.Annotations["x-opt-dedup-id"] != nil) {
			t.Errorf("behind them comes %q, %+v, %v", got.GetData(), got.Header, got.Annotations)
		}
		if err := receiver.AcceptMessage(ctx, got); err != nil {
			t.Fatal(err)
		}
	}
	if q, _ := m.look().Queue("/", "q"); q.Ready != 0 {
		t.Errorf("%d messages are left: one was taken twice", q.Ready)
	}
}

// The broker must not announce its hosts. Qpid JMS would replace its configured addresses with
// them, and could not fail over to a standby.
func TestAClientKeepsTheAddressesThatItWasGiven(t *testing.T) {
	_, _, address := serve(t, func(o *amqp.Options) { o.Endpoint.Hosts = func() []string { return []string{"a:1", "b:2"} } })
	_, conn, _, _ := resume10(t, address, "mine")
	if list, told := conn.Properties()["failover-server-list"]; told {
		t.Errorf("it is told of %v", list)
	}
}
