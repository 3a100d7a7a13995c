//go:build interop

package fidelity

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// claim is an experiment with the queue "q". RabbitMQ's outcome must be Understudy's, unless `migrate check`
// says one of the phrases in there.
type claim struct {
	name      string
	arguments amqp.Table
	policy    string
	probe     func(c channel, s site) any
	here      string
	there     map[string]string // RabbitMQ's outcome, by phrase
	restored  bool              // the settings that the check proposes give RabbitMQ's outcome
}

func quorum(pairs ...any) amqp.Table {
	t := amqp.Table{"x-queue-type": "quorum"}
	for i := 0; i < len(pairs); i += 2 {
		t[pairs[i].(string)] = pairs[i+1]
	}
	return t
}

var rejecting = map[string]string{"queue that rejects publishes when full": "1"}

// A test of package migrate checks that each of its claims is quoted here.
var claims = []claim{
	{
		name: "nack", arguments: quorum("x-delivery-limit", 2), probe: deliveriesDespiteNacks, here: "30", restored: true,
		there: map[string]string{"a nack counts toward the delivery limit and x-delivery-count": "3"},
	},
	{
		name: "default-limit", arguments: quorum(), probe: deliveriesDespiteRejects, here: "21", restored: true,
		there: map[string]string{"there is no default delivery limit": "30"},
	},
	{
		name: "requeue", arguments: quorum(), probe: orderAfterRequeue, here: "ab", restored: true,
		there: map[string]string{"a requeued message goes to the back": "ba"},
	},
	{name: "requeue-limited", arguments: quorum("x-delivery-limit", 5), probe: orderAfterRequeue, here: "ab"},
	{
		name: "size", probe: acceptsLargeMessage, here: "false", restored: true,
		there: map[string]string{"a message may have 128 MiB by default": "true"},
	},
	{
		name: "mqtt", probe: acceptsLargePacket, here: "false", restored: true,
		there: map[string]string{"a packet may be as large as a message": "true"},
	},
	{
		name: "declared-priorities", probe: ranksDeclaredPriorities, here: "true",
		there: map[string]string{"queue of the type quorum with priorities": "false"},
	},
	{
		name: "expiry", arguments: quorum(), probe: firstAfterExpiry, here: "b",
		there: map[string]string{"messages never expire": "a"},
	},
	{
		name: "delivery-time", arguments: quorum(), probe: firstAfterScheduling, here: "b",
		there: map[string]string{"a publisher's x-opt-delivery-time is ignored": "a"},
	},
	{
		name: "lookaround", probe: firstUnderLookaround, here: "b",
		there: map[string]string{"policy whose pattern uses lookaround": "b"},
	},
	{
		name: "priorities", arguments: quorum(), probe: orderOfPriorities, here: "987621",
		there: map[string]string{"priorities are ignored": "126789", "there are two priorities, delivered two to one": "671892"},
	},
	{
		name: "x-death", policy: `{"dead-letter-exchange":"amq.fanout"}`, probe: countOfRepublishedDeaths, here: "3",
		there: map[string]string{"the count in x-death starts again if a client publishes a dead letter again": "1"},
	},
	{
		name: "passive", probe: declaresWithoutPermission, here: "false",
		there: map[string]string{"a passive declare needs no permission": "true"},
	},
	{
		name: "hash-header", probe: queuesByHeader, here: "0011111101100001",
		there: map[string]string{"the header's type is hashed with its value": "1001010111110110"},
	},
	{
		name: "reject-argument", arguments: amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"},
		probe: copiesOfRejected, here: "0", there: rejecting,
	},
	{name: "reject-policy", policy: `{"max-length":0,"overflow":"reject-publish"}`, probe: copiesOfRejected, here: "0", there: rejecting},
	{name: "reject-dlx", policy: `{"max-length":0,"overflow":"reject-publish-dlx"}`, probe: copiesOfRejected, here: "0", there: rejecting},
	{
		name: "full", arguments: amqp.Table{"x-max-priority": 9}, policy: `{"max-length":1}`, probe: survivingPriority, here: "9",
		there: map[string]string{"queue with priorities and a length limit": "1"},
	},
}

// outcome runs the experiment in a new vhost.
func (x *claim) outcome(t *testing.T, broker site) string {
	s := broker.newVhost(t, x.name)
	t.Cleanup(func() { s.call(t, "DELETE", "vhosts/VHOST", "") })
	if x.policy != "" {
		s.call(t, "PUT", "policies/VHOST/p", `{"pattern":"^q$","definition":`+x.policy+`}`)
	}
	c := s.open(t, "guest")
	c.declare("q", x.arguments)
	return fmt.Sprint(x.probe(c, s))
}

type findings []struct{ What, Remedy string }

func (f findings) say(phrase string) bool { return strings.Contains(fmt.Sprint(f), phrase) }

type report struct {
	InTheWay   findings `json:"in_the_way"`
	Differs    findings
	NotCarried findings `json:"not_carried"`
	Caveats    findings
	OlderRules map[string]string `json:"older_rules"`
}

// check runs a subcommand of migrate that prints a report.
func check(t *testing.T, args ...string) (r report) {
	t.Helper()
	cmd := command(t, append(append([]string{"migrate"}, args...), "--json")...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if json.Unmarshal(out, &r) != nil || (err != nil) != (len(r.InTheWay) > 0) {
		t.Fatalf("%v: %s", err, out)
	}
	return r
}

func (x *claim) try(t *testing.T, rabbit, ours site) {
	if got := x.outcome(t, ours); got != x.here {
		t.Errorf("Understudy gives %s, want %s", got, x.here)
	}
	got := x.outcome(t, rabbit)
	r := check(t, "check", rabbit.admin())
	want := x.here
	for phrase, outcome := range x.there {
		if r.Differs.say(phrase) {
			want = outcome
		}
	}
	if got != want {
		t.Errorf("RabbitMQ gives %s, but the check implies %s: %v", got, want, r.Differs)
	}
	if !x.restored {
		return
	}
	var flags []string
	for name, value := range r.OlderRules {
		flags = append(flags, "--"+name+"="+value)
	}
	if again := x.outcome(t, understudy(t, flags...)); again != got {
		t.Errorf("Understudy gives %s with %v, but RabbitMQ %s", again, flags, got)
	}
}

func TestTheClaimsOfTheCheckAreTrue(t *testing.T) {
	withEachRabbitMQ(t, func(t *testing.T, rabbit site) {
		ours := understudy(t)
		for _, x := range claims {
			t.Run(x.name, func(t *testing.T) { x.try(t, rabbit, ours) })
		}
		t.Run("usages", func(t *testing.T) { tryUsages(t, rabbit.newVhost(t, "usages")) })
		t.Run("restart", func(t *testing.T) { tryRestart(t, rabbit, ours) })
	})
}

// tryUsages checks that RabbitMQ's listings show the usages that a migration cannot carry.
func tryUsages(t *testing.T, rabbit site) {
	c := rabbit.open(t, "guest")
	rabbit.call(t, "PUT", "policies/VHOST/p", `{"pattern":"^plain$","definition":{"message-ttl":1000,"max-length":5}}`)
	c.declare("stream", amqp.Table{"x-queue-type": "stream"})
	c.declare("single", amqp.Table{"x-single-active-consumer": true})
	c.declare("plain", nil)
	_, err := c.QueueDeclare("lock", false, false, true, false, nil)
	must(t, err)
	_, err = c.Consume("plain", "", false, true, false, false, amqp.Table{"x-priority": 3})
	must(t, err)
	c.send("", "single", amqp.Publishing{})
	c.get("single")
	_, err = c.QueueDeclare("shared", true, true, false, false, nil)
	must(t, err)
	for range 2 {
		_, err = c.Consume("shared", "", false, false, false, false, nil)
		must(t, err)
	}
	harness.Eventually(t, func(context.Context) error {
		r := check(t, "check", rabbit.admin())
		return append(r.NotCarried, r.Caveats...).require(
			"1 stream", "single active consumer ('single'", "named by its client ('lock'", "length limit ('plain'", "TTL ('plain'",
			"consumer that is exclusive", "consumer with a priority", "basic.get ('single'", "durable messages ('shared'")
	})
}

func (f findings) require(phrases ...string) error {
	for _, phrase := range phrases {
		if !f.say(phrase) {
			return fmt.Errorf("%q is not in %v", phrase, f)
		}
	}
	return nil
}

func tryRestart(t *testing.T, rabbit, ours site) {
	for _, s := range []site{rabbit, ours} {
		s.call(t, "PUT", "queues/VHOST/transient", `{"durable":false}`)
	}
	must(t, check(t, "check", rabbit.admin()).Differs.require("queue that is not durable"))
	rabbit.server.Kill9()
	rabbit.server.Start()
	ours.crashAndRestart(t)
	ours.open(t, "guest").length("transient")
	if _, err := rabbit.open(t, "guest").QueueDeclarePassive("transient", false, false, false, false, nil); err == nil {
		t.Error("the queue has survived a restart of RabbitMQ too")
	}
}
