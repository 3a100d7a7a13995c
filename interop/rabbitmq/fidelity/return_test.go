//go:build interop

package fidelity

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestTheWayBack(t *testing.T) {
	withEachRabbitMQ(t, func(t *testing.T, rabbit site) {
		t.Run("bridges", func(t *testing.T) { tryBridges(t, rabbit) })
		t.Run("delayed", func(t *testing.T) { tryDelayed(t, rabbit) })
		t.Run("definitions", func(t *testing.T) { tryDefinitions(t, rabbit) })
	})
	// RabbitMQ's packages lack the plugin for delayed messages, so an Understudy stands in.
	t.Run("plugin", func(t *testing.T) { tryDelayed(t, understudy(t)) })
}

// returnDefinitions exports the site's definitions, imports them at RabbitMQ, and returns the vhost there.
func (s site) returnDefinitions(t *testing.T, rabbit site) site {
	file := filepath.Join(t.TempDir(), "back.json")
	s.run(t, "migrate", "return", "export", rabbit.admin(), file)
	text, err := os.ReadFile(file)
	must(t, err)
	rabbit.call(t, "POST", "definitions", string(text))
	rabbit.vhost = s.vhost
	return rabbit
}

// The keys of policies and the arguments of queues, as JSON without spaces.
const (
	sharedKeys = `"message-ttl":9000 "expires":9000000 "max-length":9 "max-length-bytes":9000 "overflow":"reject-publish"
		"overflow":"reject-publish-dlx" "dead-letter-exchange":"d" "dead-letter-strategy":"at-least-once" "delivery-limit":3 "delivery-limit":-1
		"consumer-timeout":900000 "consumer-timeout-action":"release" "consumer-disconnected-timeout":9000 "delayed-retry-type":"all"
		"delayed-retry-min":9 "delayed-retry-max":90 "initial-cluster-size":1 "max-age":"1D" "max-in-memory-bytes":9 "max-in-memory-length":9
		"queue-leader-locator":"balanced" "queue-master-locator":"client-local" "queue-mode":"lazy" "queue-version":2 "queue-version":1
		"stream-filter-size-bytes":32 "stream-max-segment-size-bytes":9000000 `
	policyKeys = sharedKeys + `"dead-letter-routing-key":"k" "alternate-exchange":"a" "mqtt-single-receiver":true "trace":"off"
		"x-message-deduplication":true "x-cache-size":9 "x-cache-ttl":9 "federation-upstream":"u" "federation-upstream-set":"all"
		"federation-upstream-pattern":"u" "ha-mode":"all" "ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"
		"shards-per-node":2 "target-group-size":3 "link-confirm":"async"`
	queueKeys = sharedKeys + `"max-priority":3 "single-active-consumer":true "message-group-key":"routing-key" "message-deduplication":true
		"quorum-initial-group-size":1`
)

// defineEverything uses every kind of definition, and returns the names of the queues.
func (s site) defineEverything(t *testing.T) (queues []string) {
	for i, key := range strings.Fields(policyKeys) {
		for _, kind := range []string{"policies", "operator-policies"} {
			s.call(t, "PUT", fmt.Sprint(kind, "/VHOST/p", i), `{"pattern":"^none$","apply-to":"queues","definition":{`+key+`}}`)
		}
	}
	for _, target := range strings.Fields("all exchanges classic_queues quorum_queues streams connections vhost") {
		s.call(t, "PUT", "policies/VHOST/"+target, `{"pattern":"^none$","apply-to":"`+target+`","definition":{"max-length-bytes":9}}`)
	}
	for _, kind := range []string{"classic", "quorum", "stream"} {
		bodies := []string{`"durable":false,"arguments":{`, `"auto_delete":true,"arguments":{`}
		for key := range strings.FieldsSeq(queueKeys) {
			bodies = append(bodies, `"arguments":{"x-`+key[1:]+",")
		}
		for i, body := range bodies {
			name := fmt.Sprint(kind, i)
			body = fmt.Sprintf(`{%s"x-queue-type":%q}}`, body, kind)
			if _, err := s.node.Do(t.Context(), "PUT", "/api/queues/"+s.vhost+"/"+name, strings.NewReader(body)); err == nil {
				queues = append(queues, name)
			}
		}
	}
	c := s.open(t, "guest")
	for _, kind := range strings.Fields("topic x-consistent-hash x-modulus-hash x-random x-local-random x-delayed-message x-message-deduplication") {
		must(t, c.ExchangeDeclare(kind, kind, true, false, false, false, amqp.Table{"x-delayed-type": "direct", "x-cache-size": 9}))
		must(t, c.ExchangeBind(kind, "k", "amq.direct", false, nil))
		if kind != "x-local-random" { // it allows no key
			c.declare("bound", nil, kind, "1")
		}
	}
	c.declare("notices", nil, "amq.failover", "k")
	c.declare("", nil, "topic", "k")
	s.call(t, "PUT", "vhost-limits/VHOST/max-queues", `{"value":900}`)
	s.call(t, "PUT", "user-limits/app/max-channels", `{"value":900}`)
	s.call(t, "PUT", "topic-permissions/VHOST/app", `{"exchange":"topic","write":".*","read":".*"}`)
	s.call(t, "PUT", "users/newcomer", `{"password":"secret","tags":"monitoring"}`)
	s.call(t, "PUT", "vhosts/split", `{"fragments":2,"default_queue_type":"quorum","description":"d","tags":"a,b"}`)
	s.call(t, "PUT", "parameters/federation-upstream-set/VHOST/set", `{"value":[{"upstream":"u"}]}`)
	return queues
}

func tryDefinitions(t *testing.T, rabbit site) {
	ours := understudy(t, "--groups", "2").newVhost(t, "everything")
	queues := ours.defineEverything(t)
	rabbit.call(t, "PUT", "users/app", `{"password":"app","tags":""}`)
	r := check(t, "return", "check", rabbit.admin(), "--admin-url", ours.admin())
	must(t, r.InTheWay.require("'newcomer'", "x-random", "x-delayed-message", "message groups", "temporary"))
	must(t, r.Differs.require("the key trace", "apply-to connections", "an end that RabbitMQ will not have"))
	c := ours.returnDefinitions(t, rabbit).open(t, "app")
	for _, name := range queues {
		c.length(name)
	}
	for _, exchange := range []string{"topic", "x-consistent-hash", "x-delayed-message", "x-message-deduplication"} {
		c.send(exchange, "1", amqp.Publishing{})
	}
	c.awaitLength("bound", 4)
	if r = check(t, "return", "check", rabbit.admin(), "--admin-url", ours.admin()); r.InTheWay.say("other properties") {
		t.Errorf("the import has changed an object: %v", r.InTheWay)
	}
}

// delay exceeds the time below which delayed messages stay, by the time that a slow host needs to move them.
const delay = 55 * time.Second

// delayMessages delays messages in every way, and returns the number of those that are due within the test.
func (s site) delayMessages(t *testing.T) int {
	c := s.open(t, "guest")
	must(t, c.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	c.declare("due", nil, "later", "paid")
	c.declare("hidden", nil, "later", "hidden")
	c.declare("dying", amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "later", "x-dead-letter-routing-key": "paid"})
	c.declare("retry", quorum("x-delayed-retry-type", "all", "x-delayed-retry-min", delay.Milliseconds()), "amq.direct", "paid")
	delayed := func(wait time.Duration) amqp.Publishing {
		due := fmt.Sprint(time.Now().Add(wait).UnixMilli())
		return amqp.Publishing{MessageId: due, Body: []byte(due), Headers: amqp.Table{"x-delay": wait.Milliseconds(), "small": int16(3)}}
	}
	for range *orders {
		must(t, c.Publish("later", "paid", false, false, delayed(time.Hour))) // these must not hold up the others
	}
	c.send("amq.direct", "paid", delayed(delay))
	must(t, c.get("retry").Reject(true))
	c.declare("scheduled", quorum(), "amq.topic", "paid")
	scheduled := delayed(delay)
	scheduled.Headers["x-opt-delivery-time"] = time.Now().Add(delay).UnixMilli()
	c.send("amq.topic", "paid", scheduled)
	c.send("", "dying", delayed(delay))
	large := delayed(delay)
	large.Body = bytes.Repeat(large.Body, 200_000)
	large.Headers["BCC"] = []any{"hidden"}
	c.send("later", "paid", large)
	for i := range 300 {
		must(t, c.Publish("later", "paid", false, false, delayed(delay-time.Duration(i)*10*time.Millisecond)))
	}
	c.send("later", "unbound", delayed(10*time.Second))
	return 302
}

func tryDelayed(t *testing.T, rabbit site) {
	ours := understudy(t).newVhost(t, "delays")
	n := ours.delayMessages(t)
	rabbit = ours.returnDefinitions(t, rabbit)
	for _, want := range []int{*orders + n + 2, 0} {
		out := ours.run(t, "migrate", "return", "delayed", rabbit.admin(), "--to", "amqp://"+rabbit.node.AMQP, "--json")
		if !strings.Contains(out, fmt.Sprintf(`"moved":%d,`, want)) {
			t.Fatalf("%s, want %d moved", out, want)
		}
	}
	ours.node.Kill9()
	c := rabbit.open(t, "guest")
	scheduled, err := c.Consume("scheduled", "", true, false, false, false, nil)
	must(t, err)
	in, err := c.Consume("due", "", true, false, false, false, nil)
	must(t, err)
	for i := range n + 1 {
		select {
		case d := <-scheduled:
			checkDelayed(t, d)
		case d := <-in:
			checkDelayed(t, d)
		case <-time.After(delay + harness.Timeout):
			t.Fatalf("%d of %d messages have arrived", i, n+1)
		}
	}
	checkDelayed(t, c.get("retry"))
	if d := c.get("hidden"); !bytes.Equal(d.Body, bytes.Repeat([]byte(d.MessageId), 200_000)) || d.Exchange != "later" {
		t.Errorf("the large message has %d bytes, and the exchange %s", len(d.Body), d.Exchange)
	}
}

func checkDelayed(t *testing.T, d amqp.Delivery) {
	due, _ := strconv.ParseInt(d.MessageId, 10, 64)
	early := time.Until(time.UnixMilli(due))
	same := d.RoutingKey == "paid" && d.Headers["small"] == int16(3) && bytes.HasPrefix(d.Body, []byte(d.MessageId))
	if early > 10*time.Millisecond || !same {
		t.Fatalf("a message comes %v early, with the key %s and the headers %v", early, d.RoutingKey, d.Headers)
	}
}

// tryBridges moves a shovel and a federation link that pull from a third broker, here and back.
func tryBridges(t *testing.T, rabbit site) {
	third := rabbit.newVhost(t, "third") // a vhost is enough
	rabbit = rabbit.newVhost(t, "bridged")
	far := third.open(t, "guest")
	far.declare("jobs", nil)
	rabbit.open(t, "guest").declare("in", nil, "amq.topic", "news")
	rabbit.call(t, "PUT", "parameters/shovel/VHOST/pull",
		fmt.Sprintf(`{"value":{"src-uri":%q,"src-queue":"jobs","dest-uri":"amqp:///bridged","dest-queue":"in"}}`, third.uri("guest")))
	rabbit.call(t, "PUT", "parameters/federation-upstream/VHOST/far", fmt.Sprintf(`{"value":{"uri":%q}}`, third.uri("guest")))
	rabbit.call(t, "PUT", "policies/VHOST/far", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"far"}}`)
	harness.Eventually(t, func(context.Context) error {
		if bindings := third.call(t, "GET", "bindings/VHOST", ""); !strings.Contains(bindings, `"news"`) {
			return fmt.Errorf("the link has not bound its queue: %s", bindings)
		}
		return nil
	})
	ours := understudy(t)
	ours.vhost = rabbit.vhost
	onlyAt := func(active, idle site) {
		for range 20 {
			far.send("", "jobs", amqp.Publishing{})
			far.send("amq.topic", "news", amqp.Publishing{})
		}
		must(t, active.open(t, "guest").take("in", 40)[39].Ack(true))
		idle.open(t, "guest").awaitLength("in", 0)
	}
	move := func(back bool) {
		for _, name := range []string{"pull", "far"} {
			ours.run(t, "migrate", "bridges", rabbit.admin(), "--vhost", ours.vhost, "--move", name, fmt.Sprint("--back=", back))
		}
	}
	ours.run(t, "migrate", "import", rabbit.admin())
	ours.call(t, "DELETE", "vhosts/third", "")
	onlyAt(rabbit, ours)
	leftBehind := regexp.MustCompile(`federation: [^"]+`).FindString(third.call(t, "GET", "queues/VHOST?columns=name", ""))
	move(false)
	_, err := far.QueueDelete(leftBehind, false, false, false) // as the command advises
	must(t, err)
	ours.returnDefinitions(t, rabbit)
	onlyAt(ours, rabbit)
	move(true)
	onlyAt(rabbit, ours)
}
