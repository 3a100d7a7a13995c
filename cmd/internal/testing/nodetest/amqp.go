package nodetest

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// DialConfig is like amqp.DialConfig, but uses the simulated network if the test has one.
func DialConfig(url string, config amqp.Config) (*amqp.Connection, error) {
	config.Dial = func(network, address string) (net.Conn, error) {
		conn, err := Connect(network, address)
		if err != nil {
			return nil, err
		}
		return conn, conn.SetDeadline(time.Now().Add(Timeout)) // limits the handshake
	}
	return amqp.DialConfig(url, config)
}

// Dial connects as guest.
func Dial(t *testing.T, n Node) *amqp.Connection {
	t.Helper()
	c, err := DialAs(n, "guest", "guest")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Send publishes a message to a queue and waits for its confirm.
func Send(t *testing.T, c *amqp.Connection, queue, body string) {
	t.Helper()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Body: []byte(body)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
		t.Fatalf("confirm %v, %v", ok, err)
	}
}

// Take gets one message from a queue, and returns its body.
func Take(t *testing.T, c *amqp.Connection, queue string) string {
	t.Helper()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	d, ok, err := ch.Get(queue, true)
	if err != nil || !ok {
		t.Fatalf("get from %s: %v, %v", queue, ok, err)
	}
	return string(d.Body)
}

// DialAs connects as a user.
func DialAs(n Node, user, password string) (*amqp.Connection, error) {
	return DialConfig("amqp://"+user+":"+password+"@"+Address(n, "amqp")+"/", amqp.Config{Locale: "en_US"})
}

// ChannelAs opens a channel as a user that NewUser has created.
func ChannelAs(t *testing.T, n Node, user string) (*amqp.Connection, *amqp.Channel) {
	t.Helper()
	c, err := DialAs(n, user, "secret")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return c, ch
}

// DialVhost connects as guest to a vhost.
func DialVhost(n Node, vhost string) (*amqp.Connection, error) {
	return DialConfig("amqp://"+Address(n, "amqp"), amqp.Config{
		Vhost: vhost, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}},
	})
}

// InVhost is like DialVhost, but fails the test on an error.
func InVhost(t *testing.T, n Node, vhost string) *amqp.Connection {
	t.Helper()
	c, err := DialVhost(n, vhost)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// WantClosed waits for connection.close with 320.
func WantClosed(t *testing.T, closed <-chan *amqp.Error, reason string) {
	t.Helper()
	select {
	case e := <-closed:
		if e == nil || e.Code != amqp.ConnectionForced || !strings.Contains(e.Reason, reason) {
			t.Errorf("closed with %v, want 320 and %q", e, reason)
		}
	case <-time.After(Timeout):
		t.Error("not closed")
	}
}

// WantReply checks that err is an AMQP error with the given code and reason.
func WantReply(t *testing.T, what string, err error, code int, reason string) {
	t.Helper()
	e, ok := err.(*amqp.Error)
	if !ok || e.Code != code || e.Reason != reason {
		t.Errorf("%s: %v, want %d %s", what, err, code, reason)
	}
}
