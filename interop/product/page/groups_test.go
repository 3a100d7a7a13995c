//go:build interop

package page

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestAQueuesPageListsItsMessageGroups(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(node.Put(t.Context(), "/api/queues/%2F/payments", `{"arguments":{"x-message-group-key":"header:account"}}`))
	conn, err := amqp.DialConfig(node.URL(), amqp.Config{Properties: amqp.Table{"connection_name": "billing"}})
	must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(err)
	for _, key := range []any{"<b>stuck</b>", "<b>stuck</b>", []byte{0xff}, strings.Repeat("long", 100), nil} {
		must(ch.Publish("", "payments", false, false, amqp.Publishing{Headers: amqp.Table{"account": key}}))
	}
	must(ch.Qos(1, 0, false))
	_, err = ch.Consume("payments", "worker", false, false, false, false, nil)
	must(err)

	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.visit("queues/%2F/payments")
	b.shows("3 groups", "1 held", "1 ready without a key", "Longest blocked", "<b>stuck</b>", "base64", "the start of 400 bytes")
	b.check("message-groups", appearances)
}
