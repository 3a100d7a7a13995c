package amqp_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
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

func TestANamedSessionGetsItsDynamicQueueBack(t *testing.T) {
	_, _, address := serve(t, nil)
	attach := func(name, link string) (context.Context, *amqp10.Receiver, net.Conn) {
		ctx, _, session, nc := resume10(t, address, name)
		return ctx, receiver10(t, ctx, session, "", &amqp10.ReceiverOptions{Name: link, DynamicAddress: true}), nc
	}
	_, first, nc := attach("mine", "replies")
	_ = nc.Close()
	ctx, server := dial10(t, address)
	if err := sender10(t, ctx, server, first.Address()).Send(ctx, amqp10.NewMessage([]byte("reply")), nil); err != nil {
		t.Fatal(err)
	}
	ctx, second, _ := attach("mine", "replies")
	if m, err := second.Receive(ctx, nil); err != nil || string(m.GetData()) != "reply" {
		t.Errorf("%s has %v and %v; the first address was %s", second.Address(), m, err, first.Address())
	}
	for _, other := range [][2]string{{"yours", "replies"}, {"mine", "events"}} {
		if _, r, _ := attach(other[0], other[1]); r.Address() == first.Address() {
			t.Errorf("%v has the same address", other)
		}
	}
}

// Qpid JMS replaces its configured addresses with the broker's, so a list that it cannot use would cost it the standby.
func TestOnlyAClientThatUsesAnAnnouncedAddressGetsTheFailoverList(t *testing.T) {
	var own string
	var hasStandby atomic.Bool
	_, _, address := serve(t, func(o *amqp.Options) {
		o.Endpoint.SiteHosts = func(bool) []string { return []string{own, "standby:5672"} }
		o.Endpoint.HasOtherSite = hasStandby.Load
	})
	_, port, _ := net.SplitHostPort(address)
	own = "node:" + port
	listFor := func(host string) any {
		nc, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := amqp10.NewConn(t.Context(), nc, &amqp10.ConnOptions{HostName: host})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.Properties()["failover-server-list"]
	}
	if list := listFor("node"); list != nil {
		t.Errorf("without a standby: %v", list)
	}
	hasStandby.Store(true)
	if list := listFor("balancer"); list != nil {
		t.Errorf("behind a balancer: %v", list)
	}
	want := "[map[hostname:node network-host:node port:" + port + " scheme:amqp] " +
		"map[hostname:standby network-host:standby port:5672 scheme:amqp]]"
	if got := fmt.Sprint(listFor("node")); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
