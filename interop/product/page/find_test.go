//go:build interop

package page

import (
	"errors"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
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
	b.shows("1 message in vhost /", "completely", "delivered again", "order-worker", "waiting, position 1 of 1")
	b.check("timeline", appearances)

	b.visit("messages/%2F?id=order-4711&outcome=rejected")
	b.shows(`outcome "rejected"`)
	for _, outcome := range []string{"Republished 1 message", "Skipped 1 message from earlier runs"} {
		b.press("", "Republish")
		b.fill("to_queue", "orders")
		b.shows("to orders")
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

// asGuest opens a channel of a client that calls itself till-7.
func (s *scene) asGuest(vhost string) (*amqp.Connection, *amqp.Channel) {
	s.t.Helper()
	conn, err := amqp.DialConfig(s.node.URL(), amqp.Config{Vhost: vhost, Properties: amqp.Table{"connection_name": "till-7"}})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		s.t.Fatal(err)
	}
	return conn, ch
}

// search types a value into the form, and submits it.
func (b *tab) search(value string) {
	b.t.Helper()
	b.visit("messages")
	b.shows("Enter a message's id")
	b.do(chromedp.SendKeys(chromedp.CSS(`input[name=value]`), value+kb.Enter))
}

func TestTheTimelineSaysWhatReallyHappened(t *testing.T) {
	t.Parallel()
	s := &scene{t, harness.Start(t, harness.Options{}).Node(1)}
	s.put("/api/vhosts/shop", "")
	s.put("/api/permissions/shop/guest", `{"configure":".*","write":".*","read":".*"}`)
	conn, ch := s.asGuest("shop")
	var err error
	s.declare(ch, "orders", nil)
	for _, id := range []string{"received", "unwanted"} {
		err = errors.Join(err, ch.Publish("", "orders", false, false, amqp.Publishing{MessageId: id}))
	}
	if _, ok, failure := ch.Get("orders", true); !ok || errors.Join(err, failure, conn.Close()) != nil {
		t.Fatal(ok, err, failure)
	}
	b := open(t, "http://"+s.node.Admin)
	b.logIn("guest", "guest")
	b.shows("Log out")

	b.search("received ") // as it was pasted, and without a vhost
	b.shows("1 message in vhost shop", "acknowledged automatically", "client till-7")
	if ask(b, chromedp.Evaluate[bool](`!!document.querySelector('.timeline [data-tone="bad"]')`)) {
		t.Errorf("a received message is shown as lost: %s", b.text())
	}
	b.press("", "Republish")
	b.shows("This publishes 0 messages again. It skips 1 message that no queue has lost.")
	b.refused("Nothing was changed")
	b.do(chromedp.Click(chromedp.CSS(`dialog[open] footer button[type=button]`), chromedp.NodeVisible))

	b.search("absent")
	b.shows("Not found in vhost /", "Not found in vhost shop", `Searched for id "absent"`)

	b.search("unwanted")
	b.shows("waiting, position 1 of 1")
	b.press("", "Remove")
	b.shows("This removes 1 message")
	b.confirm()
	b.await("the timeline ends with the removal", func() bool {
		return ask(b, chromedp.Evaluate[bool](
			`!!document.querySelector('.timeline li:last-child[data-tone="bad"]') && !document.querySelector(".timeline button")`))
	})
}

func TestRepublishingDoesWhatItsDialogHasCounted(t *testing.T) {
	t.Parallel()
	s := &scene{t, harness.Start(t, harness.Options{}).Node(1)}
	_, ch := s.asGuest("/")
	purge := func(queue string) {
		if _, err := ch.QueuePurge(queue, false); err != nil {
			t.Fatal(err)
		}
	}
	queues := map[string]int{"mails": 25, "audit": 0, "payments": 25}
	var err error
	for queue := range queues {
		s.declare(ch, queue, nil)
		err = errors.Join(err, ch.QueueBind(queue, "", "amq.fanout", false, nil))
	}
	for range 25 { // more than a page
		err = errors.Join(err, ch.Publish("amq.fanout", "", false, false, amqp.Publishing{}))
	}
	if err != nil {
		t.Fatal(err)
	}
	purge("mails")
	b := open(t, "http://"+s.node.Admin)
	b.logIn("guest", "guest")
	b.shows("Log out")
	b.search("")
	b.shows("20 messages in vhost /")
	b.press("", "Republish")
	b.shows("This publishes 25 messages again.", "25 to mails")

	purge("audit")
	s.publish(ch, "mails", 3)
	purge("mails")
	ask(b, chromedp.Evaluate[bool](`(() => {
		const original = fetch;
		window.fetch = async (path, options) => {
			const response = await original(path, options);
			if (!path.endsWith("/republish")) return response;
			window.fetch = original;
			throw new TypeError("the response is lost");
		};
		return true;
	})()`))
	b.refused("did not respond")
	b.confirm()
	b.await("the true total", func() bool {
		return ask(b, chromedp.Evaluate[bool](`!document.querySelector("dialog") && document.body.innerText.includes("Republished 25 messages")`))
	})
	for queue, want := range queues {
		if q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil); q.Messages != want {
			t.Errorf("%s has %d messages, want %d: %v", queue, q.Messages, want, err)
		}
	}
}
