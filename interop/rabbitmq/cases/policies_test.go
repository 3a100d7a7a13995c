package cases

import (
	"fmt"
	"strings"
	"testing"
)

// policy sets a policy for the queues of a test, which is deleted when the test ends.
func policy(t *testing.T, pattern, applyTo string, priority int, definition string) {
	t.Helper()
	path := "/api/policies/%2F/" + name(t, "p")
	admin(t, "PUT", path, fmt.Sprintf(`{"pattern":%q,"apply-to":%q,"priority":%d,"definition":%s}`, pattern, applyTo, priority, definition))
	t.Cleanup(func() { admin(t, "DELETE", path, "") })
}

func TestPolicyWithAKeyThatTheTypeLacksIsPassedOver(t *testing.T) {
	c := connect(t)
	q := c.queue(nil)
	policy(t, "^"+q+"$", "queues", 5, `{"delivery-limit":2}`)
	policy(t, "^"+q+"$", "queues", 0, `{"max-length":1}`)
	c.publish("", q, "1")
	c.routed()
	for range 5 {
		c.send(1, "basic.reject", tag(c.get(q, false)), true)
		c.awaitReady(q, 1)
	}
	c.publish("", q, "2")
	c.publish("", q, "3")
	c.routed()
	c.wantBodies(q, "3")
}

// A consumer's handler throws an exception. The client then closes its channel, closes its
// connection, or loses its connection.
func TestEveryWayOfFailingCountsTowardsTheDeliveryLimit(t *testing.T) {
	for how, fail := range map[string]func(c *client, e *event){
		"reject":           func(c *client, e *event) { c.send(1, "basic.reject", tag(e), true) },
		"channel.close":    func(c *client, _ *event) { c.call(1, "channel.close-ok", "channel.close", 200) },
		"connection.close": func(c *client, _ *event) { c.call(0, "connection.close-ok", "connection.close", 200) },
		"socket cut":       func(c *client, _ *event) { must(c.t, c.Close()) },
	} {
		t.Run(strings.ReplaceAll(how, " ", "-"), func(t *testing.T) {
			c := connect(t)
			dead := c.queue(nil)
			q := c.queue(toQueue(dead, table{"x-queue-type": "quorum", "x-delivery-limit": 3}))
			c.publish("", q, "poison")
			c.routed()
			for range 3 {
				other := connect(t)
				fail(other, other.get(q, false))
				c.awaitReady(q, 1)
			}
			other := connect(t)
			fail(other, other.get(q, false))
			c.awaitReady(dead, 1)
			c.wantBodies(q)
		})
	}
}

// The broker's default delivery limit must match the version of RabbitMQ that it announces.
func TestVersionAndDeliveryLimitBelongTogether(t *testing.T) {
	if node.cluster == nil {
		return // another broker has a version of its own
	}
	if about := string(admin(t, "GET", "/api/overview", "")); !strings.Contains(about, `"rabbitmq_version":"4.3.`) {
		t.Fatalf("overview: %s", about)
	}
	c := connect(t)
	for _, x := range []struct {
		arguments table
		limit     string
	}{
		{table{"x-queue-type": "quorum"}, `"delivery_limit":20`},
		{table{"x-queue-type": "quorum", "x-delivery-limit": -1}, `"delivery_limit":"unlimited"`},
	} {
		q := c.queue(x.arguments)
		if row := string(admin(t, "GET", "/api/queues/%2F/"+q, "")); !strings.Contains(row, x.limit) {
			t.Errorf("got %s, want %s", row, x.limit)
		}
		c.publish("", q, "m")
		c.routed()
		for range 20 {
			c.send(1, "basic.reject", tag(c.get(q, false)), true)
			c.awaitReady(q, 1)
		}
		c.send(1, "basic.reject", tag(c.get(q, false)), true)
		if _, limited := x.arguments["x-delivery-limit"]; !limited {
			c.call(1, "basic.get-empty", "basic.get", q)
		} else {
			c.awaitReady(q, 1)
		}
	}
}

func TestMistypedKeysAreRefused(t *testing.T) {
	status, text := ask(t, "PUT", "/api/policies/%2F/"+name(t, "p"),
		`{"pattern":"^none$","definition":{"max-length":1,"dead-leter-exchange":"x"}}`)
	if status != 400 || !strings.Contains(text, "not recognised policy settings") || !strings.Contains(text, "dead-leter-exchange") {
		t.Errorf("a policy: %d %s", status, text)
	}
	policy(t, "^none$", "all", 0, `{"ha-mode":"all","queue-leader-locator":"balanced","federation-upstream-set":"all"}`)
	c := connect(t)
	q := name(t, "q")
	for _, x := range []struct {
		kind, argument string
		value          any
	}{{"classic", "x-delivery-limit", 3}, {"classic", "x-max-age", "7D"}, {"quorum", "x-queue-mode", "lazy"}} {
		c.refused("406 PRECONDITION_FAILED - invalid arg '"+x.argument+"' for queue '"+
			q+"' in vhost '/' of queue type rabbit_"+x.kind+"_queue",
			"queue.declare", q, false, true, false, false, false, table{"x-queue-type": x.kind, x.argument: x.value})
	}
}
