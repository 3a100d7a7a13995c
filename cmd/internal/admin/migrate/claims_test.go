package migrate

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// untried are the claims that interop/rabbitmq/fidelity does not run, each with the reason.
var untried = map[string]string{
	"consumers have no timeout by default": "no such version can be installed",
	"consumers have no timeout":            "no such version can be installed",
	"a consumer's timeout requeues its messages and leaves its channel or link open": "no such version can be installed",

	"queue with x-message-deduplication":           "RabbitMQ's packages lack the plugin",
	"policy with x-message-deduplication":          "RabbitMQ's packages lack the plugin",
	"exchange of the type x-message-deduplication": "RabbitMQ's packages lack the plugin",
	"delayed-message exchange":                     "RabbitMQ's packages lack the plugin",

	"mirroring policy": "it says nothing about RabbitMQ",
	"exchange of a hashing type with several bindings": "interop/differential compares the mappings",
}

func TestEachClaimIsRunAgainstRabbitMQ(t *testing.T) {
	var tests []byte
	for _, name := range []string{"claims_test.go", "claims_cluster_test.go"} {
		text, err := os.ReadFile("../../../../interop/rabbitmq/fidelity/" + name)
		if err != nil {
			t.Fatal(err)
		}
		tests = append(tests, text...)
	}
	var phrases []string
	for _, x := range rules {
		phrases = append(phrases, x.there)
	}
	for _, x := range differences {
		phrases = append(phrases, x.what)
	}
	for _, phrase := range phrases {
		if tried := strings.Contains(string(tests), `"`+phrase+`"`); tried == (untried[phrase] != "") {
			t.Errorf("%q needs either an experiment or a reason in untried", phrase)
		}
	}
}

func TestEachUsageIsNamedOnlyIfItIsInUse(t *testing.T) {
	if r := check(t, with(nil)); len(r.NotCarried)+len(r.Caveats) > 0 {
		t.Errorf("an empty broker: %v", r.NotCarried)
	}
	a := with(answers{
		"/api/queues": `[{"name":"s","type":"stream"},{"name":"federation: x","exclusive":true},
			{"name":"brief","durable":true,"consumers":1,"arguments":{"x-expires":20000}},
			{"name":"shared","auto_delete":true,"consumers":2},{"name":"q","vhost":"/","type":"quorum",
			"durable":true,"auto_delete":true,"consumers":2,"message_stats":{"get":1},
			"arguments":{"x-single-active-consumer":true,"x-max-priority":2,"x-message-deduplication":true,"x-dead-letter-exchange":""}}]`,
		"/api/consumers":   `[{"queue":{"name":"q"},"exclusive":true,"arguments":[]},{"arguments":{"x-priority":-1}}]`,
		"/api/connections": `[{"protocol":"AMQP 1-0"},{"protocol":"Web MQTT 5-0"}]`,
		"/api/definitions": `{"exchanges":[{"type":"x-delayed-message"},{"type":"x-message-deduplication"},{"type":"x-modulus-hash"},
			{"name":"events","auto_delete":true}],
			"queues":[{"name":"q","vhost":"/"}],"bindings":[{"source":"amq.rabbitmq.event","arguments":{"price":1.15}}],
			"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"message-ttl":1,"max-length":1,"delivery-limit":1,
			"overflow":"reject-publish"}}]}`,
	})
	r := check(t, a)
	if len(r.NotCarried) != len(notCarried) || len(r.Caveats) != len(caveats) ||
		!strings.Contains(fmt.Sprint(r.Differs), "rejects publishes") {
		t.Errorf("%+v", r)
	}
	delete(a, "/api/consumers")
	if got := fmt.Sprint(check(t, a).NotCarried); !strings.Contains(got, "the consumers are unknown") {
		t.Error(got)
	}
}

func TestTheMigrationsOwnPollingIsNoFinding(t *testing.T) {
	r := check(t, with(answers{"/api/queues": `[{"name":"understudy.migration.lock","vhost":"running"},
		{"name":"spared","vhost":"running","durable":true,"auto_delete":true,"message_stats":{"get":1}},
		{"name":"lasting","vhost":"running","durable":true,"message_stats":{"get":1}},
		{"name":"unmigrated","vhost":"other","durable":true,"auto_delete":true,"message_stats":{"get":1}}]`}))
	var polled string
	for _, finding := range r.NotCarried {
		if strings.Contains(finding.What, "basic.get") {
			polled = fmt.Sprint(finding.Objects)
		}
	}
	if strings.Contains(polled, "spared") || !strings.Contains(polled, "lasting") || !strings.Contains(polled, "unmigrated") {
		t.Errorf("the queues that are read with basic.get: %s", polled)
	}
}

func TestTheMigrationsOwnConsumersAreNoFinding(t *testing.T) {
	r := check(t, with(answers{
		"/api/queues": `[{"name":"understudy.migration.lock"},
			{"name":"private","auto_delete":true,"consumers":2},{"name":"shared","auto_delete":true,"consumers":2}]`,
		"/api/consumers": `[{"queue":{"name":"private"},"consumer_tag":"a"},{"queue":{"name":"private"},"consumer_tag":"migration-3"},
			{"queue":{"name":"shared"},"consumer_tag":"a"},{"queue":{"name":"shared"},"consumer_tag":"migration-worker"}]`,
	}))
	if got := fmt.Sprint(r.NotCarried); strings.Contains(got, "'private'") || !strings.Contains(got, "'shared'") {
		t.Error(got)
	}
}
