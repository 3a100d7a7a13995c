package amqp_test

import (
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

func TestAServerNamedQueueHasTheRequestedPrefix(t *testing.T) {
	_, _, address := serve(t, nil)
	ch := channel(t, dial(t, address))
	for prefix, want := range map[string]string{
		"jobs\n": "jobs-", "": "amq.gen-", "amq.rabbitmq.reply-to.": "amq.gen-", strings.Repeat("x", 65): "amq.gen-",
	} {
		q, err := ch.QueueDeclare("", false, false, true, false, amqp091.Table{"x-name-prefix": prefix})
		if err != nil || !strings.HasPrefix(q.Name, want) {
			t.Errorf("the prefix %q gives the queue %q and %v", prefix, q.Name, err)
		}
	}
}
