package sidecartest

import (
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// fragmented is a vhost whose connections no sidecar can protect.
const fragmented = "wide"

// application10 is an unchanged go-amqp with one session.
type application10 struct {
	*amqp10.Session
	s      *site
	conn   *amqp10.Conn
	socket net.Conn

	requests *amqp10.Sender // to the management node, or nil
}

func (s *site) addFragmentedVhost() {
	nodetest.Call(s.T, s.n, "PUT", "/api/vhosts/"+fragmented, `{"fragments":2}`, 201)
}

func loginOf(user, password string) amqp10.ConnOptions {
	return amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)}
}

func (s *site) application10() *application10 { return s.application10In("/") }

func (s *site) application10In(vhost string) *application10 {
	o := loginOf("guest", "guest")
	o.HostName = "vhost:" + vhost
	return s.application10On(s.connect(s.address), o)
}

func (s *site) application10On(socket net.Conn, o amqp10.ConnOptions) *application10 {
	s.Helper()
	a := &application10{s: s, socket: socket}
	var err error
	a.conn, err = amqp10.NewConn(s.soon(), socket, &o)
	s.must(err)
	s.Cleanup(func() { _ = socket.Close() })
	a.Session, err = a.conn.NewSession(s.soon(), nil)
	s.must(err)
	return a
}

// soon returns the context of one call.
func (s *site) soon() context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	s.Cleanup(cancel)
	return ctx
}

// sender10 sends numbers.
type sender10 struct {
	*amqp10.Sender
	s *site
}

// sender attaches to a queue, which it creates if necessary.
func (a *application10) sender(queue string, mode amqp10.SenderSettleMode) sender10 {
	a.s.Helper()
	sender, err := a.NewSender(a.s.soon(), queue,
		&amqp10.SenderOptions{SettlementMode: &mode, TargetDurability: amqp10.DurabilityConfiguration})
	a.s.must(err)
	return sender10{sender, a.s}
}

func (x sender10) send(first, end int) {
	x.s.Helper()
	for i := first; i < end; i++ {
		x.s.must(x.Send(x.s.soon(), amqp10.NewMessage([]byte(strconv.Itoa(i))), nil))
	}
}

// receiver10 receives numbers.
type receiver10 struct {
	*amqp10.Receiver
	s *site
}

func (a *application10) receiver(queue string, o amqp10.ReceiverOptions) receiver10 {
	a.s.Helper()
	receiver, err := a.NewReceiver(a.s.soon(), "/queues/"+queue, &o)
	a.s.must(err)
	return receiver10{receiver, a.s}
}

func (x receiver10) next(want int) *amqp10.Message {
	x.s.Helper()
	m, err := x.Receive(x.s.soon(), nil)
	x.s.must(err)
	if string(m.GetData()) != strconv.Itoa(want) {
		x.s.Fatalf("got message %q, want %d", m.GetData(), want)
	}
	return m
}

func (x receiver10) accept(m *amqp10.Message) {
	x.s.Helper()
	x.s.must(x.AcceptMessage(x.s.soon(), m))
}

func (a *application10) wantClosed(text string) {
	a.s.Helper()
	select {
	case <-a.conn.Done():
		if err := a.conn.Err(); err == nil || !strings.Contains(err.Error(), text) {
			a.s.Errorf("closed with %v, want %q", err, text)
		}
	case <-time.After(nodetest.Timeout):
		a.s.Errorf("the connection is still open, want %q", text)
	}
}
