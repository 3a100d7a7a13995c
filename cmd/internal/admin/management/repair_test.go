package management_test

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// overRepair removes a message in place of a purge, tries that in a dry run in place of a get, and lists
// an exchange's delayed messages in place of a bind.
func overRepair(t *testing.T, n *node.Node, who, vhost string) entrance {
	return func(o operation) string {
		method, path := "POST", fmt.Sprintf("/api/queued-messages/%s/remove?dry-run=%t", vhost, o.verb == "get")
		if o.verb == "bind" {
			method, path = "GET", "/api/delayed-messages/"+vhost+"?exchange="+url.QueryEscape(o.source)
		}
		status, text := request(t, n, who, method, path, fmt.Sprintf(`{"queue":%q,"id":"missing"}`, o.name))
		if strings.Contains(text, "no message matches") {
			return accepted
		}
		return verdictOfStatus(status)
	}
}

// fillQueue declares the queue q, and gives it n messages whose ids are their indexes modulo 2.
func fillQueue(t *testing.T, n *node.Node, messages int) *amqp.Channel {
	ch := must(nodetest.Dial(t, n).Channel())(t)
	must(ch.QueueDeclare("q", true, false, false, false, nil))(t)
	for i := range messages {
		if err := ch.Publish("", "q", false, false, amqp.Publishing{MessageId: fmt.Sprint(i % 2)}); err != nil {
			t.Fatal(err)
		}
	}
	must(ch.QueueDeclare("other", true, false, false, false, nil))(t) // its reply follows the publishes
	return ch
}

func TestALongRemovalReturnsInPartsAndIsCompleteOnlyAtItsEnd(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		const messages = 2200
		n := start(t, settings(t, 1))
		ready(t, n)
		ch := fillQueue(t, n, messages)
		slow := n.Management().Watched(func() { time.Sleep(1500 * time.Millisecond) })
		for _, dry := range []bool{true, false} {
			x, sum, requests := api.MessageSelection{Queue: "q", ID: "1"}, 0, 0
			for ; requests == 0 || x.After != ""; requests++ {
				part := must(slow.RepairMessages(t.Context(), "guest", "/", api.RepairRemove, x, dry))(t)
				sum += part.Done
				x.After = part.Next
				if part.Complete != (part.Next == "") {
					t.Errorf("part %d is complete: %t", requests, part.Complete)
				}
			}
			if sum != messages/2 || requests < 2 {
				t.Errorf("dry run %t: %d requests have removed %d messages", dry, requests, sum)
			}
		}
		if q := must(ch.QueueDeclarePassive("q", true, false, false, false, nil))(t); q.Messages != messages/2 {
			t.Errorf("%d messages are left", q.Messages)
		}
	})
}

func TestAnActionIsNotCompleteIfAnEarlierPartHasLeftAMessage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		ch := fillQueue(t, n, 2002)
		held, _, err := ch.Get("q", false)
		if err != nil {
			t.Fatal(err)
		}
		x := api.MessageSelection{Queue: "q", ID: "0"}
		first := must(n.Management().RepairMessages(t.Context(), "guest", "/", api.RepairRemove, x, false))(t)
		if m := first.Messages[0]; m.Outcome != api.OutcomeLeft || m.State != "unacknowledged" || first.Done != api.RepairsMax-1 {
			t.Fatalf("%d are done, and the first is %+v", first.Done, m)
		}
		if err := held.Nack(false, true); err != nil {
			t.Fatal(err)
		}
		must(ch.QueueDeclare("third", true, false, false, false, nil))(t)
		x.After = first.Next
		if last := must(n.Management().RepairMessages(t.Context(), "guest", "/", api.RepairRemove, x, false))(t); last.Complete {
			t.Errorf("the action is complete, although an earlier part has left a message: %+v", last)
		}
	})
}

func TestOnlyAnAdministratorReadsADelayedMessageWithItsHiddenKeys(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		nodetest.NewUser(t, n, "u", ".*", ".*", ".*")
		ch := must(nodetest.Dial(t, n).Channel())(t)
		must(ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "later"}))(t)
		body := strings.Repeat("large", 300_000)
		headers := amqp.Table{"x-delay": 900_000, "BCC": []any{"secret"}}
		err := errors.Join(
			ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}),
			ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte(body), Headers: headers}))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		x := api.MessageSelection{Encoded: true}
		if _, err := n.Management().DelayedMessages(t.Context(), "u", "/", x, 1); !errors.As(err, new(api.Forbidden)) {
			t.Errorf("a user gets %v", err)
		}
		m := must(n.Management().DelayedMessages(t.Context(), "guest", "/", x, 1))(t).Messages[0].Encoded
		if p := string(m.Properties); string(m.Body) != body || !strings.Contains(p, "secret") || !strings.Contains(p, "x-death") {
			t.Errorf("the message has %d bytes and the properties %q", len(m.Body), p)
		}
	})
}
