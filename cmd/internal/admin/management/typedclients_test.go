package management_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
)

const (
	hashNames       = "rabbit_password_hashing_sha256 rabbit_password_hashing_sha512 rabbit_password_hashing_md5"
	shovelProtocols = "amqp091 amqp10 local"
)

// closedSets lists the fields whose values the broker chooses, and for which a typed client refuses
// a whole response if it does not know the value. The clients are EasyNetQ.Management.Client, Hop and
// Rust's rabbitmq_http_client, which rabbitmqadmin 2 uses. A policy's definition is read in the same
// way, but has only the user's own values.
var closedSets = []struct{ clients, path, field, values string }{
	{"EasyNetQ", "users", "hashing_algorithm", hashNames},
	{"EasyNetQ", "definitions", "users.hashing_algorithm", hashNames},
	{"EasyNetQ", "queues", "type", "classic quorum stream"},
	{"EasyNetQ", "federation-links", "status", "running"},
	{"EasyNetQ, Rust", "policies", "apply-to", "all queues exchanges"},
	{"EasyNetQ, Rust", "definitions", "policies.apply-to", "all queues exchanges"},
	{"Hop, Rust", "bindings", "destination_type", "queue exchange"},
	{"Hop, Rust", "definitions", "bindings.destination_type", "queue exchange"},
	{"Hop, Rust", "feature-flags", "state", "enabled disabled state_changing unavailable"},
	{"Hop, Rust", "feature-flags", "stability", "required stable experimental"},
	{"Hop, Rust", "deprecated-features", "deprecation_phase", "permitted_by_default denied_by_default disconnected removed"},
	{"Rust", "operator-policies", "apply-to", "all queues exchanges classic_queues quorum_queues streams"},
	{"Rust", "auth/attempts/understudy@1", "protocol", "amqp091 amqp10 mqtt stomp http"},
	{"Rust", "federation-links", "type", "exchange queue"},
	{"Rust", "shovels", "type", "dynamic static"},
	{"Rust", "shovels", "state", "starting running terminated unknown"},
	{"Rust", "shovels", "src_protocol", shovelProtocols},
	{"Rust", "shovels", "dest_protocol", shovelProtocols},
}

// everyKind has an object for each value of the closed sets. Its shovels run, wait and fail.
const everyKind = `{
"vhosts":[{"name":"up"}],
"permissions":[{"user":"guest","vhost":"up","configure":".*","write":".*","read":".*"}],
"queues":[
	{"vhost":"/","name":"plain"},
	{"vhost":"/","name":"federated"},
	{"vhost":"/","name":"quorum","arguments":{"x-queue-type":"quorum"}},
	{"vhost":"/","name":"stream","arguments":{"x-queue-type":"stream"}},
	{"vhost":"/","name":"full","arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}],
"exchanges":[{"vhost":"/","name":"federated","type":"topic"}],
"bindings":[
	{"vhost":"/","source":"amq.topic","destination":"plain","destination_type":"queue"},
	{"vhost":"/","source":"amq.topic","destination":"federated","destination_type":"exchange"}],
"policies":[{"vhost":"/","name":"p","pattern":"^federated$","definition":{"federation-upstream":"up"}}],
"parameters":[
	{"vhost":"/","component":"federation-upstream","name":"up","value":{"uri":"amqp:///up"}},
	{"vhost":"/","component":"shovel","name":"running","value":
		{"src-protocol":"local","src-uri":"amqp://","src-queue":"a","dest-protocol":"amqp10","dest-uri":"amqp://","dest-address":"/queues/quorum"}},
	{"vhost":"/","component":"shovel","name":"waiting","value":
		{"src-uri":"amqp://","src-queue":"plain","dest-uri":"amqp://","dest-queue":"full"}},
	{"vhost":"/","component":"shovel","name":"retrying","value":
		{"src-uri":"amqp://","src-queue":"b","dest-uri":"amqp:///missing","dest-queue":"c"}}]}`

func TestTypedClientsKnowEveryValueOfTheirClosedSets(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		n := startWithEveryKind(t)
		for _, set := range closedSets {
			values := valuesAt(readAs(t, n, "rabbitmqadmin 2.35.0", set.path), set.field)
			if len(values) == 0 {
				t.Errorf("/api/%s has no %s to check", set.path, set.field)
			}
			for _, value := range values {
				if !slices.Contains(strings.Fields(set.values), value) {
					t.Errorf("%s cannot read /api/%s: %s is %q", set.clients, set.path, set.field, value)
				}
			}
		}
	})
}

func TestTheNumbersOfTheBrokersOwnConsumersFitHopsIntegers(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		consumers := startWithEveryKind(t).Management().Consumers("", core.Selection{})
		if len(consumers) == 0 {
			t.Error("the bridges have no consumers")
		}
		for _, c := range consumers {
			if max(c.TimeoutMillis, int64(c.PrefetchCount)) > math.MaxInt32 {
				t.Errorf("Hop cannot read %+v", c)
			}
		}
	})
}

// EasyNetQ parses each shovel's timestamp.
func TestAShovelThatNoNodeReportsHasATimestamp(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		both := nodetest.Together(t, 2)
		nodes := []*node.Node{start(t, both[0]), start(t, both[1])}
		ready(t, nodes...)
		adminCall(t, nodes[0], "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`, 201)
		ended, cancel := context.WithCancel(t.Context())
		cancel() // so that neither node gets the other's report
		eventually(t, "a shovel without a node has a timestamp", func() bool {
			rows := append(nodes[0].Management().Shovels(ended, ""), nodes[1].Management().Shovels(ended, "")...)
			return slices.ContainsFunc(rows, func(s api.Shovel) bool {
				_, err := time.Parse(time.DateTime, s.Timestamp)
				return s.Node == "" && err == nil
			})
		})
	})
}

// startWithEveryKind returns a node once its bridges have their lasting states. Callers other than
// rabbitmqadmin must see those under their released names.
func startWithEveryKind(t *testing.T) *node.Node {
	t.Helper()
	c := settings(t, 1)
	c.PasswordHashing = "sha256"
	n := start(t, c)
	ready(t, n)
	newUser(t, n, "with-password", "", "", "")
	adminCall(t, n, "PUT", "/api/users/without-password", `{"password_hash":"","tags":""}`, 201)
	adminCall(t, n, "PUT", "/api/operator-policies/%2F/o", `{"pattern":"^quorum$","definition":{"max-length":9}}`, 201)
	adminCall(t, n, "POST", "/api/definitions", everyKind, 204)
	adminCall(t, n, "POST", "/api/exchanges/%2F/amq.default/publish", `{"routing_key":"plain","payload":"x"}`, 200)
	eventually(t, "each shovel has the state that it is named after", func() bool {
		shovels := readAs(t, n, "curl", "shovels")
		return slices.Equal(valuesAt(shovels, "state"), valuesAt(shovels, "name"))
	})
	eventually(t, "both federation links run", func() bool {
		return slices.Equal(valuesAt(readAs(t, n, "curl", "federation-links"), "status"), []string{"running", "running"})
	})
	return n
}

// readAs decodes the response that a user agent gets for a path below /api.
func readAs(t *testing.T, n *node.Node, agent, path string) (document any) {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, "http://guest:guest@"+address(n, "http")+"/api/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("User-Agent", agent)
	response, err := nodetest.WebClient().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&document); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", path, response.Status, err)
	}
	return document
}

// valuesAt returns the values at a dotted path, from all elements of the lists on the way.
func valuesAt(document any, path string) (values []string) {
	switch x := document.(type) {
	case []any:
		for _, element := range x {
			values = append(values, valuesAt(element, path)...)
		}
	case map[string]any:
		key, rest, _ := strings.Cut(path, ".")
		if value, ok := x[key]; ok {
			return valuesAt(value, rest)
		}
	default:
		return []string{fmt.Sprint(x)}
	}
	return values
}
