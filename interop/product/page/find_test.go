//go:build interop

package page

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

func TestAMessageIsFoundByItsIDAndFromItsQueue(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	s := play(t, node)
	ch := s.connect("order-worker", nil)
	s.declare(ch, "orders.dead", nil)
	s.declare(ch, "orders", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "orders.dead"})
	if err := ch.PublishWithContext(t.Context(), "", "orders", false, false, amqp.Publishing{
		MessageId: "order-4711",
		Body:      []byte(nasty),
	}); err != nil {
		t.Fatal(err)
	}
	for _, requeue := range []bool{true, false} {
		if d, ok, err := ch.Get("orders", false); !ok || d.Reject(requeue) != nil {
			t.Fatal(ok, err)
		}
	}
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.shows("Log out")
	b.visit("messages")
	b.do(chromedp.SendKeys(chromedp.CSS(`input[name=value]`), "order-4711"+kb.Enter))
	b.shows("1 message", "completely", "delivered again", "order-worker", "waiting, position 1 of 1")
	b.check("timeline", appearances)

	for _, outcome := range []string{"Republished 1 message", "Skipped 1 message from earlier runs"} {
		b.press("", "Republish")
		b.fill("to_queue", "orders")
		b.check("republish", appearances)
		b.confirm()
		b.shows(outcome)
	}
	b.check("republished", appearances)
	b.visit("messages/%2F?address=/queue/orders&publisher=guest&exchange=amq.default")
	b.shows("1 message", "as a copy from the history")
	b.visit("messages/%2F?routing_key=plant/3/door")
	b.shows("Not found", "Search for it as a topic")
	b.visit("messages/%2F?queue=odrers")
	b.shows("no queue 'odrers'")

	b.visit("queues/%2F/orders")
	b.shows("Message history")
	b.check("queue-history", appearances)
	b.follow("dead-lettered")
	b.shows("order-4711")
	b.visit("messages/%2F?limit=2&bodies=true&since=30d&queue=" + escape(nasty))
	b.shows("with these gaps", nasty+" number 1")
	b.check("timeline-gaps", appearances)
	b.follow("Show the next ones")
	b.shows(nasty + " number 3")
	b.visit("messages/%2F?id=none")
	b.shows("Not found")
	b.visit("messages/%2F?since=soon")
	b.shows("is not a time")
}
