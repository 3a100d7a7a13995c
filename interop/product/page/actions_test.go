package page

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// TestEveryActionHasItsEffect uses the forms, and verifies each result through the API or a client.
// With -tags interop, TestEveryActionIsAccessibleInEveryAppearance repeats it with axe-core on each
// dialog.
func TestEveryActionHasItsEffect(t *testing.T) {
	t.Parallel()
	operate(t, nil).everything()
}

// operator is an administrator at the web UI of one node.
type operator struct {
	*tab
	scene       *scene
	appearances []appearance // the appearances in which each dialog is checked
}

func operate(t *testing.T, in []appearance) *operator {
	t.Helper()
	s := &scene{t, harness.Start(t, harness.Options{}).Node(1)}
	s.put("/api/users/"+escape(nasty), `{"password":"p","tags":""}`)
	s.put("/api/permissions/%2F/"+escape(nasty), `{"configure":".*","write":".*","read":".*"}`)
	b := open(t, "http://"+s.node.Admin+"/#/queues")
	b.logIn("guest", "guest")
	b.shows("Log out")
	return &operator{tab: b, scene: s, appearances: in}
}

func (o *operator) everything() {
	o.topology()
	o.rates()
	o.clients()
	o.policies()
	o.topicPermissions()
	o.shovels()
	o.federation()
	o.migration()
	o.warnings()
}

// submit checks the open dialog for accessibility, submits it, and waits until it has closed.
func (o *operator) submit() {
	o.t.Helper()
	title := ask(o.tab, chromedp.Text(chromedp.CSS(`dialog[open] h2`)))
	o.check("dialog-"+strings.ReplaceAll(strings.ToLower(title), " ", "-"), o.appearances)
	o.confirm()
	o.await(title+" is done", func() bool { return ask(o.tab, chromedp.Evaluate[bool](`!document.querySelector("dialog[open]")`)) })
}

// has waits until the API's response for a path contains all parts.
func (o *operator) has(path string, parts ...string) {
	o.t.Helper()
	for _, part := range parts {
		o.await(path+" has "+part, func() bool {
			body, err := o.scene.node.Do(context.Background(), "GET", path, nil)
			return err == nil && strings.Contains(string(body), part)
		})
	}
}

// gone waits until the API returns 404 for a path.
func (o *operator) gone(path string) {
	o.t.Helper()
	o.await(path+" is gone", func() bool {
		_, err := o.scene.node.Do(context.Background(), "GET", path, nil)
		return err != nil && strings.Contains(err.Error(), "404")
	})
}

// receive waits for a message in a queue, and consumes it.
func (o *operator) receive(ch *amqp.Channel, queue string) (d amqp.Delivery) {
	o.t.Helper()
	o.await("a message in "+queue, func() (ok bool) {
		var err error
		if d, ok, err = ch.Get(queue, true); err != nil {
			o.t.Fatal(err)
		}
		return ok
	})
	return d
}

// closed waits until the broker closes a channel with a reason.
func (o *operator) closed(closes chan *amqp.Error, reason string) {
	o.t.Helper()
	select {
	case err := <-closes:
		if err == nil || !strings.Contains(err.Reason, reason) {
			o.t.Errorf("closed with %v, want %q", err, reason)
		}
	case <-time.After(timeout):
		o.t.Fatalf("not closed with %q", reason)
	}
}

// topology creates a queue, an exchange and bindings, sends a message through them, and deletes
// them.
func (o *operator) topology() {
	const queue, exchange = "orders/<b>#1", "events?%"
	queuePath := "queues/%2F/" + escape(queue)
	exchangePath := "exchanges/%2F/" + escape(exchange)
	o.press("", "Add queue")
	o.fill("name", queue, "type", "quorum")
	o.addSetting("arguments", "x-max-length", "many")
	o.refused("x-max-length must be a number")
	o.fill("arguments.value", "-1")
	o.refused("invalid arg 'x-max-length'") // this error comes from the server
	o.fill("arguments.value", "100")
	o.submit()
	o.has("/api/"+queuePath, `"type":"quorum"`, `"durable":true`, `"x-max-length":100`)

	o.visit("exchanges")
	o.press("", "Add exchange")
	o.fill("name", "amq.direct")
	o.refused("already exists")
	o.fill("name", exchange, "type", "topic")
	o.submit()
	o.has("/api/"+exchangePath, `"type":"topic"`)
	o.follow(exchange)
	o.press("", "Add binding")
	o.fill("destination", queue, "key", "order.*/#~ é")
	o.submit()
	o.press("", "Add incoming binding")
	o.fill("source", "amq.fanout")
	o.submit()
	o.has("/api/"+exchangePath+"/bindings/destination", `"source":"amq.fanout"`)

	o.press("", "Publish message")
	o.fill("key", "nowhere", "body", "Grüße")
	o.addCustomSetting("headers", "attempt", "number", "3")
	o.refused("not routed to any queue")
	o.fill("key", "order.*/#~ é")
	o.submit()
	if d := o.receive(o.scene.connect("reader", nil), queue); string(d.Body) != "Grüße" ||
		fmt.Sprintf("%T %[1]v", d.Headers["attempt"]) != "int64 3" {
		o.t.Errorf("received %q with the headers %v", d.Body, d.Headers)
	}

	o.visit(queuePath)
	o.press("", "Add binding")
	o.fill("source", "amq.match")
	o.addSetting("arguments", "x-match", "any")
	o.submit()
	o.has("/api/"+queuePath+"/bindings", `"arguments":{"x-match":"any"}`)
	for _, source := range []string{exchange, "amq.match"} {
		o.press(source, "Unbind")
		o.submit()
		o.has("/api/exchanges/%2F/"+escape(source)+"/bindings/source", "[]")
	}
	o.scene.publish(o.scene.connect("publisher", nil), queue, 2)
	o.has("/api/"+queuePath, `"messages":2`)
	o.visit(exchangePath)
	o.press("", "Delete")
	o.submit()
	o.gone("/api/" + exchangePath)
	o.visit(queuePath)
	o.press("", "Delete")
	o.shows("with all its messages (2 at present)")
	o.submit()
	o.gone("/api/" + queuePath)
}

// rates waits until the overview shows redeliveries and unroutable messages.
func (o *operator) rates() {
	ch := o.scene.connect("flaky", nil)
	o.scene.declare(ch, "retried", nil)
	o.scene.publish(ch, "retried", 1)
	o.visit("")
	o.await("rates above 0", func() bool {
		o.scene.publish(ch, "no such queue", 1)
		if d, ok, err := ch.Get("retried", false); err != nil || (ok && d.Reject(true) != nil) {
			o.t.Fatalf("cannot requeue: %v", err)
		}
		text := o.text()
		return !strings.Contains(text, "\n0/s\nUnroutable") && !strings.Contains(text, "\n0/s\nConnections") &&
			strings.Contains(text, "/s\nUnroutable")
	})
}

// clients closes a consumer's connection from its queue's page, and a session from the list.
func (o *operator) clients() {
	hold := func(name string, properties amqp.Table) chan *amqp.Error {
		ch := o.scene.connect(name, properties)
		o.scene.declare(ch, name, nil)
		o.scene.publish(ch, name, 1)
		if _, err := ch.Consume(name, "", false, false, false, false, nil); err != nil {
			o.t.Fatal(err)
		}
		o.has("/api/queues/%2F/"+name, `"messages_unacknowledged":1`)
		return ch.NotifyClose(make(chan *amqp.Error, 1))
	}
	closes := hold("stuck", nil)
	o.visit("queues/%2F/stuck")
	o.press("", "Close connection")
	o.fill("reason", "hängt → Neustart")
	o.submit()
	o.closed(closes, "hängt → Neustart")
	o.has("/api/queues/%2F/stuck", `"messages_ready":1`)

	closes = hold("resumable", amqp.Table{"x-session-id": "a/b?c"})
	o.visit("sessions")
	o.press("a/b?c", "Close")
	o.submit()
	o.closed(closes, "guest")
	o.has("/api/sessions", "[]")
	o.has("/api/queues/%2F/resumable", `"messages_ready":1`)
}

// policies adds, edits and deletes a policy and an operator policy.
func (o *operator) policies() {
	o.scene.put("/api/queues/%2F/tmp.1", "{}")
	for _, kind := range []struct{ place, noun string }{{"policies", "policy"}, {"operator-policies", "operator policy"}} {
		path := "/api/" + kind.place + "/%2F/short"
		o.visit(kind.place)
		o.press("", "Add "+kind.noun)
		o.fill("name", "short", "pattern", "^tmp(", "priority", "3")
		o.refused("at least one setting")
		o.addSetting("definition", "max-length", "7")
		o.refused("pattern of policy 'short'") // this error comes from the server
		o.fill("pattern", "^tmp")
		o.submit()
		o.has("/api/queues/%2F/tmp.1", `"effective_policy_definition":{"max-length":7}`)
		o.press("max-length: 7", "Edit")
		o.addSetting("definition", "overflow", "reject-publish")
		o.submit()
		o.has(path, `"pattern":"^tmp","apply-to":"queues","definition":{"max-length":7,"overflow":"reject-publish"},"priority":3`)
		o.press("reject-publish", "Delete")
		o.submit()
		o.gone(path)
	}
}

// topicPermissions restricts a client's routing keys, and removes the restriction.
func (o *operator) topicPermissions() {
	o.visit("topic-permissions")
	o.press("", "Set topic permissions")
	o.fill("user", "nobody", "write", "^allowed")
	o.refused("There is no user named nobody")
	o.fill("user", nasty)
	o.submit()
	ch := o.scene.connect("restricted", nil)
	closes := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.PublishWithContext(o.t.Context(), "amq.topic", "forbidden", false, false, amqp.Publishing{}); err != nil {
		o.t.Fatal(err)
	}
	o.closed(closes, "ACCESS_REFUSED")
	o.press(nasty, "Remove")
	o.submit()
	o.has("/api/topic-permissions", "[]")
}

// shovels adds a shovel in a vhost other than /, and edits, restarts and deletes it.
func (o *operator) shovels() {
	const path = "/api/parameters/shovel/shop/archive"
	o.scene.put("/api/vhosts/shop", "")
	o.scene.put("/api/permissions/shop/guest", `{"configure":".*","write":".*","read":".*"}`)
	o.scene.put("/api/queues/shop/inbox", "{}")
	if _, err := o.scene.node.Do(o.t.Context(), "POST", "/api/exchanges/shop/amq.default/publish",
		strings.NewReader(`{"routing_key":"inbox","payload":"x","payload_encoding":"string","properties":{}}`)); err != nil {
		o.t.Fatal(err)
	}
	o.do(chromedp.Reload()) // instead of waiting for the next poll of the vhosts
	o.visit("shovels")
	o.press("", "Add shovel")
	o.fill("name", "archive", "vhost", "shop", "src-name", "inbox", "dest-name", "archive", "dest-uri", "ftp://x")
	o.refused("dest-uri")
	o.fill("dest-uri", "")
	o.addSetting("options", "src-prefetch-count", "10")
	o.submit()
	o.has("/api/queues/shop/archive", `"messages":1`)
	o.press("archive", "Edit")
	o.fill("dest-kind", "exchange", "dest-name", "amq.topic", "dest-key", "old")
	o.submit()
	o.has(path, `"dest-exchange":"amq.topic"`, `"dest-exchange-key":"old"`, `"dest-uri":"amqp:///shop"`,
		`"src-prefetch-count":10`, `"src-queue":"inbox"`)
	o.has("/api/shovels/shop", `"state":"running"`, `"dest_exchange":"amq.topic"`)
	o.press("archive", "Restart")
	o.shows("Shovel restarted")
	o.shows("running")
	o.press("archive", "Delete")
	o.submit()
	o.gone(path)
}

// federation federates an exchange from the vhost that the earlier test of shovels has created.
func (o *operator) federation() {
	o.visit("federation")
	o.press("", "Add upstream")
	o.fill("name", "shop", "uri", "amqp:///shop")
	o.addSetting("options", "max-hops", "2")
	o.submit()
	o.has("/api/parameters/federation-upstream/%2F/shop", `"max-hops":2`)
	o.visit("policies")
	o.press("", "Add policy")
	o.fill("name", "shared", "pattern", `^amq\.fanout$`, "target", "exchanges")
	o.addSetting("definition", "federation-upstream", "shop")
	o.submit()
	o.has("/api/federation-links", `"status":"running"`)
	o.visit("federation")
	o.shows("exchange amq.fanout", "running")
	o.check("federation-link", o.appearances)
	o.press("max-hops", "Delete")
	o.submit()
	o.has("/api/federation-links", "[]")
}

// warnings accepts the warning about the user guest, and takes that back.
func (o *operator) warnings() {
	o.visit("problems")
	o.press("", "Accept warning")
	o.submit()
	o.has("/api/status", `"verdict":"ok"`)
	o.shows("All is well", "Accepted warnings")
	o.press("", "Warn again")
	o.has("/api/status", `"verdict":"warning"`)
}
