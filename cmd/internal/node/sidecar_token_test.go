package node

import (
	"context"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestASidecarResumesWithTheNewestToken(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	issue := admitTokens(t, n)
	s, err := sidecar.New(sidecar.Options{URLs: []string{nodetest.Address(n, "amqp")}, Logger: nodetest.Logger(t, "sidecar")})
	succeeds(t, err)
	defer s.Shutdown(context.Background()) //nolint:errcheck // it fails only if its context ends
	login := &amqp.PlainAuth{Password: issue("ann", "configure:*/first")}
	c, err := amqp.DialConfig("amqp://sidecar", amqp.Config{SASL: []amqp.Authentication{login}, Dial: s.Dial})
	succeeds(t, err)
	ch, err := c.Channel()
	succeeds(t, err)
	succeeds(t, c.UpdateSecret(issue("ann", "configure:*/second"), ""))
	n.drain.Evict(t.Context(), "node is drained")
	eventually(t, "the connection has resumed", func() bool { return s.Stats().Resumes > 0 })
	_, err = ch.QueueDeclare("second", true, false, false, false, nil)
	succeeds(t, err)
}

func TestASidecarResumesAMQP10WithTheNewestToken(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	issue := admitTokens(t, n)
	s, err := sidecar.New(sidecar.Options{URLs: []string{nodetest.Address(n, "amqp")}, Logger: nodetest.Logger(t, "sidecar")})
	succeeds(t, err)
	defer s.Shutdown(context.Background()) //nolint:errcheck // it fails only if its context ends
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	nc, err := s.Dial("", "")
	succeeds(t, err)
	c, err := amqp10.NewConn(ctx, nc, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("", issue("ann", "configure:*/first"))})
	succeeds(t, err)
	session, err := c.NewSession(ctx, nil)
	succeeds(t, err)
	paired := map[string]any{"paired": true}
	requests, err := session.NewSender(ctx, "/management",
		&amqp10.SenderOptions{Name: "pair", Properties: paired, SettlementMode: amqp10.SenderSettleModeSettled.Ptr()})
	succeeds(t, err)
	responses, err := session.NewReceiver(ctx, "/management",
		&amqp10.ReceiverOptions{Name: "pair", Properties: paired, RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr()})
	succeeds(t, err)
	put := func(path string, body any) (status string, err error) {
		m := &amqp10.Message{Properties: &amqp10.MessageProperties{MessageID: "id", To: &path, Subject: new("PUT")}, Value: body}
		if err = requests.Send(ctx, m, nil); err == nil {
			m, err = responses.Receive(ctx, nil)
		}
		if err != nil {
			return "", err
		}
		return *m.Properties.Subject, nil
	}
	if status, err := put("/auth/tokens", []byte(issue("ann", "configure:*/second"))); status != "204" {
		t.Fatalf("the refresh: %s, %v", status, err)
	}
	n.drain.Evict(t.Context(), "node is drained")
	eventually(t, "the connection has resumed", func() bool { return s.Stats().Resumes > 0 })
	if status, err := put("/queues/second", map[string]any{"durable": true}); status != "201" {
		t.Errorf("the declare: %s, %v", status, err)
	}
	if status, err := put("/auth/tokens", []byte(issue("bob", "configure:*/second"))); err == nil || ctx.Err() != nil {
		t.Errorf("the token of another user: %s, %v", status, err)
	}
}
