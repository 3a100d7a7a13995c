package cases

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// reject gets a message from a queue and rejects it without requeueing.
func (c *client) reject(queue string) {
	c.t.Helper()
	c.send(1, "basic.reject", tag(c.get(queue, false)), false)
}

func TestDeadLetterIsRoutedByItsHeadersAndKeysAlsoOverLaterBindings(t *testing.T) {
	c := connect(t)
	h, err := c.exchange("headers", nil), c.queue(nil)
	q := c.queue(table{"x-dead-letter-exchange": h})
	big := table{"kind": "a", "x-exception-stacktrace": strings.Repeat("at line 1\n", 600)}
	c.publishWith("", q, props{Headers: big}, "with much more")
	c.publishWith("", q, props{Headers: table{"kind": "a"}}, "before the binding")
	c.routed()
	c.bind(err, h, "", table{"x-match": "all", "kind": "a"})
	c.reject(q)
	c.reject(q)
	c.awaitReady(err, 2)
	c.wantBodies(err, "with much more", "before the binding")
}

func TestDelayedExchangeDelaysOnEveryRoute(t *testing.T) {
	c := connect(t)
	late := c.exchange("x-delayed-message", table{"x-delayed-type": "fanout"})
	q := c.queue(nil)
	c.bind(q, late, "", nil)
	all := c.exchange("fanout", nil)
	other := c.exchange("direct", table{"alternate-exchange": late})
	c.bindExchange(late, all, "")
	dying := c.queue(table{"x-dead-letter-exchange": late})
	long := props{Headers: table{"x-delay": 3000}}
	c.publishWith("", dying, long, "dead letter")
	c.routed()
	c.reject(dying)
	c.publishWith(all, "", long, "behind another exchange")
	c.publishWith(other, "", long, "as alternate exchange")
	c.publishWith(late, "", props{Headers: table{"x-delay": 1}}, "first")
	c.consume(q, "t")
	c.delivery("first")
	for range 3 {
		if e := c.next(); e.Properties.Headers["x-delay"] != int32(-3000) {
			t.Errorf("x-delay of %q: %v", e.Body, e.Properties.Headers["x-delay"])
		}
	}
}

func TestDelayMayBeTextAndAppliesOnlyOnce(t *testing.T) {
	c := connect(t)
	late := c.exchange("x-delayed-message", table{"x-delayed-type": "fanout"})
	q := c.queue(nil)
	c.bind(q, late, "", nil)
	c.consume(q, "t")
	c.publishWith(late, "", props{Headers: table{"x-delay": "1500"}}, "text")
	c.publishWith(late, "", props{Headers: table{"x-delay": 1000.5}}, "floating-point")
	c.publishWith(late, "", props{Headers: table{"x-delay": 1}}, "first")
	c.delivery("first")
	c.delivery("floating-point")
	e := c.delivery("text")
	c.publishWith(late, "", props{Headers: table{"x-delay": 1000}}, "later")
	c.publishWith(late, "", props{Headers: e.Properties.Headers}, "copy")
	if got := c.delivery("copy").Properties.Headers["x-delay"]; got != int32(-1500) {
		t.Errorf("x-delay: %v", got)
	}
	c.delivery("later")
}

func TestAtLeastOnceDeadLetterWaitsForARoute(t *testing.T) {
	c := connect(t)
	x, dead := name(t, "x"), c.queue(nil)
	q := c.queue(table{
		"x-queue-type":           "quorum",
		"x-overflow":             "reject-publish",
		"x-dead-letter-exchange": x,
		"x-dead-letter-strategy": "at-least-once",
	})
	c.publish("", q, "m")
	c.routed()
	c.reject(q)
	c.ready(q)
	c.call(1, "exchange.declare-ok", "exchange.declare", x, "fanout", false, true, false, false, false, nil)
	t.Cleanup(func() { afterwards("exchange.delete-ok", "exchange.delete", x) })
	c.bind(dead, x, "", nil)
	c.awaitReady(dead, 1)
	c.wantDeaths(c.get(dead, true), q+" rejected 1")
}

func TestLocalRandomExchangeChoosesOneOfItsQueues(t *testing.T) {
	c := connect(t)
	x := c.exchange("x-local-random", nil)
	a := c.queue(nil)
	b := c.queue(nil)
	c.bind(a, x, "", nil)
	c.bind(b, x, "", nil)
	c.refused("406 PRECONDITION_FAILED", "queue.bind", a, x, "key", false, nil)
	for range 20 {
		c.publish(x, "anything", "m")
	}
	c.routed()
	if n, k := len(c.bodies(a)), len(c.bodies(b)); n+k != 20 || n == 0 || k == 0 { // RabbitMQ's counts may lag
		t.Errorf("%d and %d messages", n, k)
	}
}

func TestADirectReplyAddressIsNoQueue(t *testing.T) {
	vhost := name(t, "v")
	makeVhost(t, vhost)
	admin(t, "PUT", "/api/vhost-limits/"+vhost+"/max-queues", `{"value":1}`)
	client, server := connectTo(t, vhost), connectTo(t, vhost)
	client.call(1, "queue.declare-ok q", "queue.declare", "q", false, true, false, false, false, nil)
	client.call(1, "basic.consume-ok t", "basic.consume", "amq.rabbitmq.reply-to", "t", false, true)
	client.publishWith("", "q", props{ReplyTo: "amq.rabbitmq.reply-to"}, "question")
	client.awaitReady("q", 1)
	to := server.get("q", true).Properties.ReplyTo
	server.call(1, "queue.declare-ok "+to+" 0 1", "queue.declare", to, true)
	server.publish("", to, "answer")
	client.delivery("answer")
	if list := string(admin(t, "GET", "/api/queues/"+vhost, "")); strings.Contains(list, "reply-to") {
		t.Errorf("listed: %s", list)
	}
	must(t, client.Close())
	harness.Eventually(server.t, func(context.Context) error {
		server.send(1, "queue.declare", to, true)
		if e := server.next(); e.Name == "queue.declare-ok" {
			return fmt.Errorf("%s is there", to)
		}
		server.reopen(1)
		return nil
	})
	server.write(server.message("", to, true, props{}, "late")) // mandatory, and not returned
	server.ready("q")
}

func TestDeathsAreShortenedToFitTheClientsFrame(t *testing.T) {
	c, small := connect(t), connectAs(t, rawclient.Handshake{FrameMax: 4096})
	last := c.queue(nil)
	q := last
	for range 6 {
		q = c.queue(toQueue(q, table{"x-max-length": 0}))
	}
	c.publishWith("", q, props{Headers: table{"own": strings.Repeat("x", 3500)}}, "m")
	c.awaitReady(last, 1)
	e := small.get(last, true)
	if string(e.Body) != "m" || len(e.Properties.Raw) > 4096-8-12 || len(e.Properties.Headers["own"].(string)) != 3500 {
		t.Errorf("%d octets of properties", len(e.Properties.Raw))
	}
}
