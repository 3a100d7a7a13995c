package management_test

import (
	"context"
	"errors"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
)

func wantUnauthorizedLink(t *testing.T, link string, err error) {
	t.Helper()
	var e *amqp10.LinkError
	if !errors.As(err, &e) || e.RemoteErr == nil || e.RemoteErr.Condition != amqp10.ErrCondUnauthorizedAccess {
		t.Fatalf("%s: %v, want a detach with amqp:unauthorized-access", link, err)
	}
}

func TestOverAMQP10ARevocationEndsOnlyTheLinksThatLoseTheirPermission(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	newUser(t, n, "app", "", ".*", ".*")
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	conn := must(amqp10.Dial(ctx, "amqp://"+address(n, "amqp"), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("app", "secret")}))(t)
	defer conn.Close()
	c := &client10{t: t, ctx: ctx, conn: conn}
	c.begin()

	receivers := map[string]*amqp10.Receiver{}
	for queue, kind := range map[string]string{"kept": "classic", "classic": "classic", "quorum": "quorum", "stream": "stream"} {
		adminCall(t, n, "PUT", "/api/queues/%2F/"+queue, `{"arguments":{"x-queue-type":"`+kind+`"}}`, 201)
		receivers[queue] = must(c.session.NewReceiver(ctx, "/queues/"+queue, nil))(t)
	}
	sender := must(c.session.NewSender(ctx, "/queues/kept", nil))(t)
	idle := must(c.session.NewSender(ctx, "/exchanges/amq.fanout", nil))(t)
	send := func(s *amqp10.Sender) error { return s.Send(ctx, amqp10.NewMessage([]byte("m")), nil) }

	permit(t, n, "app", "", "^amq.default$", "^kept$", 204)
	for _, queue := range []string{"classic", "quorum", "stream"} {
		_, err := receivers[queue].Receive(ctx, nil)
		wantUnauthorizedLink(t, queue, err)
	}
	if err := send(sender); err != nil {
		t.Fatal(err)
	}
	must(receivers["kept"].Receive(ctx, nil))(t)

	token := &amqp10.Message{
		Value:      []byte("secret"),
		Properties: &amqp10.MessageProperties{MessageID: "1", To: new("/auth/tokens"), Subject: new("PUT")},
	}
	if err := c.requests.Send(ctx, token, nil); err != nil {
		t.Fatal(err)
	}
	must(c.responses.Receive(ctx, nil))(t)
	permit(t, n, "app", "", ".*", "^kept$", 204) // so that only the token can have ended the link
	wantUnauthorizedLink(t, "the idle sender", send(idle))
	if err := send(sender); err != nil {
		t.Fatal(err)
	}
}
