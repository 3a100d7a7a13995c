package node

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// The test of all ways of moving is TestAMovedMessageIsTheSameMessage, which needs RabbitMQ.
func TestOnlyAnAdministratorMovesAMessageWithItsHiddenParts(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	nodetest.NewUser(t, n, "u", ".*", ".*", ".*")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(login string) *amqp.Channel {
		conn, err := nodetest.DialConfig("amqp://"+login+"@"+nodetest.Address(n, "amqp"),
			amqp.Config{Properties: amqp.Table{"x-session-id": login, "x-session-bridge": true}})
		check(err)
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		check(err)
		return ch
	}
	next := func(ch *amqp.Channel, queue string) amqp.Delivery {
		in, err := ch.Consume(queue, queue, false, false, false, false, amqp.Table{"x-bridge-mover": true})
		check(err)
		d := <-in
		check(ch.Cancel(queue, false))
		return d
	}
	admin, user := open("guest:guest"), open("u:secret")
	for _, queue := range []string{"q", "key"} {
		_, err := admin.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-dead-letter-exchange": ""})
		check(err)
	}
	check(admin.Publish("gone", "k", false, false, amqp.Publishing{
		UserId: "ann", Expiration: "3600000", Headers: amqp.Table{"x-pub-queue": "q", "x-pub-expiration": "0", "BCC": []any{"b"}},
	}))
	d := next(user, "q")
	if d.UserId != "ann" || d.Expiration != "0" || d.Exchange != "gone" || d.Headers["BCC"] != nil || d.Headers["x-pub-expiration"] != nil {
		t.Fatalf("the user gets %+v", d)
	}
	check(d.Reject(true))
	if d = next(admin, "q"); d.Headers["BCC"] == nil || d.Headers["x-bridge-lifetime"] == nil {
		t.Fatalf("the administrator gets %+v", d)
	}

	check(admin.Publish("", "key", false, false, amqp.Publishing{Expiration: "0", Headers: amqp.Table{"x-pub-queue": "q"}}))
	eventually(t, "the message is dead-lettered with its own key", func() bool {
		_, there, _ := admin.Get("key", true)
		return there
	})

	check(user.Publish("", "q", false, false, amqp.Publishing{UserId: "ann"}))
	if _, err := user.QueuePurge("q", false); err == nil {
		t.Error("a user's bridge may publish under another name")
	}
}
