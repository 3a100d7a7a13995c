package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// These tests walk the recorded route table, so a new route is tried on a node without replicas.

// recordedRoutes returns the paths under /api/ that take a method.
func recordedRoutes(t *testing.T, method string) (paths []string) {
	t.Helper()
	text, err := os.ReadFile("../testing/tidy/testdata/routes.txt")
	succeed(t, err)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); f[1] == method && strings.HasPrefix(f[0], "/api/") {
			path := f[0]
			for _, x := range variableNames {
				path = x.pattern.ReplaceAllString(path, "${1}"+x.name)
			}
			paths = append(paths, strings.ReplaceAll(path, "{}", "{name}"))
		}
	}
	return paths
}

// variableNames restore the names of path variables, which the recorded route table omits. Unless a
// rule says otherwise, the first variable of a route is a vhost.
var variableNames = []struct {
	pattern *regexp.Regexp
	name    string
}{
	{regexp.MustCompile(`^(/api/parameters/)\{\}`), "{component}"},
	{regexp.MustCompile(`^(/api/(users|user-limits|connections/username|(topic-)?permissions/\{\})/)\{\}`), "{user}"},
	{regexp.MustCompile(`^(/api/(nodes|connections|channels|global-parameters|feature-flags|cluster/\w+|groups|link/\w+|auth/\w+|user-limits/\{user\}|` +
		`healthchecks/node|health/checks/[\w-]+(/all-vhosts/pattern)?)/)\{\}`), "{name}"},
	{regexp.MustCompile(`^([^{]*(\{component\}/)?)\{\}`), "{vhost}"},
	{regexp.MustCompile(`^(/api/exchanges/.*/bindings/)\{\}`), "{end}"},
	{regexp.MustCompile(`^(/api/bindings/.*/[eq]/\{\}/)\{\}`), "{properties}"},
}

// changes has a request for every route that changes the vhost VHOST, and leaves objects of every
// kind.
var changes = [][3]string{
	{"PUT", "/api/vhosts/VHOST", `{"description":"d"}`},
	{"POST", "/api/vhosts/VHOST/deletion/protection"},
	{"DELETE", "/api/vhosts/VHOST/deletion/protection"},
	{"DELETE", "/api/vhosts/VHOST/move"},
	{"PUT", "/api/permissions/VHOST/guest", `{"configure":".*","write":".*","read":".*"}`},
	{"PUT", "/api/topic-permissions/VHOST/guest", `{"exchange":"amq.topic","write":"^a","read":".*"}`},
	{"POST", "/api/definitions/VHOST", `{"queues":[{"name":"it","durable":true},{"name":"other","durable":true,"arguments":{"x-queue-type":"quorum"}},
		{"name":"log","durable":true,"arguments":{"x-queue-type":"stream"}}],"policies":[{"name":"it","pattern":"^it","definition":{"max-length":90}}]}`},
	{"POST", "/api/definitions/VHOST?dry-run=true", `{"queues":[{"name":"it","durable":true},{"name":"new"}]}`},
	{"POST", "/api/definitions/VHOST", `{"queues":[{"name":"it","durable":true,"arguments":{"x-max-length":1}}]}`},
	{"PUT", "/api/exchanges/VHOST/it", `{"type":"fanout"}`},
	{"PUT", "/api/exchanges/VHOST/it", `{"type":"fanout"}`},
	{"PUT", "/api/queues/VHOST/grouped", `{"arguments":{"x-message-group-key":"routing-key"}}`},
	{"POST", "/api/exchanges/VHOST/amq.default/publish", `{"payload":"a","routing_key":"grouped"}`},
	{"PUT", "/api/exchanges/VHOST/gone", `{}`},
	{"PUT", "/api/queues/VHOST/gone", `{}`},
	{"PUT", "/api/queues/VHOST/gone", `{}`},
	{"POST", "/api/bindings/VHOST/e/it/q/it", `{"routing_key":"k"}`},
	{"POST", "/api/bindings/VHOST/e/it/q/log", `{}`},
	{"POST", "/api/bindings/VHOST/e/it/q/gone", `{"routing_key":"k"}`},
	{"POST", "/api/bindings/VHOST/e/it/e/it", `{"routing_key":"k"}`},
	{"POST", "/api/bindings/VHOST/e/it/e/gone", `{"routing_key":"k"}`},
	{"POST", "/api/exchanges/VHOST/it/publish",
		`{"payload":"a","properties":{"timestamp":7,"headers":{"n":9007199254740993,"list":[1.5,null]}}}`},
	{"POST", "/api/exchanges/VHOST/it/publish", `{"payload":"/w==","payload_encoding":"base64","properties":{"timestamp":0}}`},
	{"POST", "/api/exchanges/VHOST/it/publish", `{"payload":"c","properties":{"headers":{"n":9007199254740993}}}`},
	{"POST", "/api/exchanges/VHOST/amq.topic/publish", `{"payload":"refused","routing_key":"b"}`},
	{"POST", "/api/exchanges/VHOST/it/route", `{"routing_key":"k"}`},
	{"POST", "/api/message-history/VHOST/republish", `{"refs":["1-1"]}`},
	{"POST", "/api/exchanges/VHOST/missing/route", `{}`},
	{"POST", "/api/queues/VHOST/gone/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`},
	{"POST", "/api/queues/VHOST/gone/move?dry-run=true", `{"to":"other"}`},
	{"POST", "/api/queues/VHOST/gone/move", `{"to":"other"}`},
	{"POST", "/api/queues/VHOST/gone/move", `{"to":"log"}`},
	{"POST", "/api/queued-messages/VHOST/remove", `{"queue":"gone","id":"missing"}`},
	{"POST", "/api/queued-messages/VHOST/move", `{"queue":"gone","to":"other","handles":["m9.0011223344556677"]}`},
	{"POST", "/api/delayed-messages/VHOST/cancel", `{"id":"missing"}`},
	{"POST", "/api/delayed-messages/VHOST/release", `{"queue":"gone","all":true}`},
	{"PUT", "/api/queues/VHOST/gone/pause"},
	{"POST", "/api/queues/VHOST/gone/truncate", `{"before_offset":0}`},
	{"PUT", "/api/queues/VHOST/gone/resume"},
	{"PUT", "/api/queues/VHOST/gone/positions/p", `{"offset":0}`},
	{"DELETE", "/api/queues/VHOST/gone/positions/p"},
	{"DELETE", "/api/queues/VHOST/gone/contents"},
	{"DELETE", "/api/bindings/VHOST/e/it/q/gone/k"},
	{"DELETE", "/api/bindings/VHOST/e/it/e/gone/k"},
	{"DELETE", "/api/queues/VHOST/gone"},
	{"DELETE", "/api/queues/VHOST/gone"},
	{"DELETE", "/api/exchanges/VHOST/gone"},
	{"PUT", "/api/policies/VHOST/gone", `{"pattern":"^none","definition":{"federation-upstream-set":"all"}}`},
	{"DELETE", "/api/policies/VHOST/gone"},
	{"PUT", "/api/operator-policies/VHOST/it", `{"pattern":"^it","definition":{"max-length":80}}`},
	{"PUT", "/api/operator-policies/VHOST/gone", `{"pattern":"^none","definition":{"max-length":1}}`},
	{"DELETE", "/api/operator-policies/VHOST/gone"},
	{"PUT", "/api/vhost-limits/VHOST/max-queues", `{"value":50}`},
	{"PUT", "/api/vhost-limits/VHOST/max-connections", `{"value":50}`},
	{"DELETE", "/api/vhost-limits/VHOST/max-connections"},
	{"PUT", "/api/parameters/federation-upstream/VHOST/gone", `{"value":{"uri":"amqp://"}}`},
	{"DELETE", "/api/parameters/federation-upstream/VHOST/gone"},
	{"PUT", "/api/queues/VHOST/idle", `{}`},
	{"PUT", "/api/parameters/shovel/VHOST/it", `{"value":{"src-uri":"amqp:///VHOST","src-queue":"idle","dest-uri":"amqp:///VHOST","dest-queue":"it"}}`},
	{"DELETE", "/api/shovels/vhost/VHOST/missing/restart"},
	{"PUT", "/api/migrations/VHOST", `{"mode":"stop"}`},
	{"PUT", "/api/migrations/VHOST/agreed", `{"parts":[{"origin":"o","entries":""}]}`},
	{"DELETE", "/api/sessions/VHOST/gone"},
	{"DELETE", "/api/retained-messages/VHOST?topic=missing"},
	{"DELETE", "/api/topic-permissions/VHOST/guest"},
}

// populate sends the test's API requests that fill a vhost with objects, and returns the responses.
// It leaves a session with an unacknowledged delivery.
func populate(t *testing.T, n *Node, vhost string) (responses []string) {
	t.Helper()
	connect := func(id string) *amqp.Channel {
		c, err := nodetest.DialConfig("amqp://guest:guest@"+address(n, protocolAMQP), amqp.Config{
			Vhost:      vhost,
			Properties: amqp.Table{"x-session-id": id},
		})
		succeed(t, err)
		t.Cleanup(func() { _ = c.Close() })
		h, err := c.Channel()
		succeed(t, err)
		return h
	}
	for i, x := range changes {
		path := strings.ReplaceAll(x[1], "VHOST", vhost)
		status, body := nodetest.Request(t, n, "guest:guest", x[0], path, strings.ReplaceAll(x[2], "VHOST", vhost))
		if status >= 500 {
			t.Fatalf("%s %s at %s: %d %s", x[0], path, n.Name(), status, body)
		}
		body, _, _ = strings.Cut(body, `"preview":`) // a random token
		responses = append(responses, fmt.Sprint(status, " ", strings.ReplaceAll(body, vhost, "VHOST")))
		if i == 0 {
			connect("gone")
		}
	}
	h := connect("it")
	succeed(t, h.Qos(1, 0, false))
	deliveries, err := h.Consume("it", "it", false, false, false, false, nil)
	succeed(t, err)
	<-deliveries
	return responses
}

var variable = regexp.MustCompile(`\{\w+\}`)

// requestsOf returns the paths with which the test requests a route.
func requestsOf(route, vhost string) []string {
	values := map[string]string{"{vhost}": vhost, "{user}": "guest", "{component}": "shovel", "{end}": "source", "{properties}": "k"}
	path := variable.ReplaceAllStringFunc(route, func(name string) string {
		if value, ok := values[name]; ok {
			return value
		}
		if strings.HasPrefix(route, "/api/vhost-limits/") {
			return "max-queues"
		}
		return "it"
	})
	const spans = "?lengths_age=10&lengths_incr=5&msg_rates_age=10&msg_rates_incr=5"
	switch route {
	case "/api/queues", "/api/queues/{vhost}":
		return []string{
			path, path + spans, path + "?sort=messages&sort_reverse=true&page=1&page_size=2",
			path + "?only=unconsumed", path + "?sort=type",
		}
	case "/api/message-history/{vhost}":
		return []string{path + "?outcome=moved&bodies=true&since=1999-12-31T23:00:00Z"}
	case "/api/retained-messages/{vhost}/content":
		return []string{path + "?topic=missing"}
	case "/api/overview":
		return []string{
			path + "?columns=object_totals,queue_totals,message_stats,churn_rates", path + spans + "&columns=queue_totals,message_stats",
		}
	case "/api/queues/{vhost}/{name}/message-groups":
		return []string{strings.Replace(path, "/it/", "/grouped/", 1)}
	case "/api/queues/{vhost}/{name}/messages":
		return []string{path, strings.Replace(path, "/it/", "/log/", 1), strings.Replace(path, "/it/", "/missing/", 1)}
	}
	return []string{path}
}

// aboutTheNode matches the routes whose bodies describe the node that answers, or are random.
var aboutTheNode = regexp.MustCompile(`^/api/(nodes|cluster|groups|status|problems|history|audit|link|failover|upgrade|encryption|login|signed-in|auth/hash_password|node|health/checks/(port|protocol))\b`)

// normalized returns a response without the name of the node that gave it, and without the values
// that depend on the moment.
func normalized(t *testing.T, n *Node, path string) string {
	t.Helper()
	status, body := nodetest.Ask(t, n, path)
	if aboutTheNode.MatchString(path) {
		return fmt.Sprint(status)
	}
	var scrub func(any)
	scrub = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, x := range v {
				scrub(x)
			}
		case map[string]any:
			if state, ok := v["cluster_state"].(map[string]any); ok {
				v["cluster_state"] = state[n.Name()]
			}
			for key, x := range v {
				scrub(x)
				if slices.Contains([]string{
					"rate", "samples", "avg", "avg_rate", "recv_oct", "send_oct", "until", "from", "now", "preview",
				}, key) {
					v[key] = "varies"
				}
			}
		}
	}
	var value any
	d := json.NewDecoder(strings.NewReader(body))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return fmt.Sprint(status, " ", body)
	}
	scrub(value)
	text, _ := json.Marshal(value)
	return fmt.Sprint(status, " ", string(text))
}

// compareRoutes fails unless two nodes give the same answers.
func compareRoutes(t *testing.T, with, without *Node, vhost string) {
	t.Helper()
	for _, route := range recordedRoutes(t, "GET") {
		if strings.HasPrefix(route, "/api/health/checks/node-is-") { // only a node with an only replica must not stop
			continue
		}
		for _, path := range requestsOf(route, vhost) {
			want, got := normalized(t, with, path), normalized(t, without, path)
			for deadline := time.Now().Add(nodetest.Timeout); got != want && !t.Failed() && time.Now().Before(deadline); {
				time.Sleep(50 * time.Millisecond) // polls, in simulated time, until sessions and bridges have settled
				want, got = normalized(t, with, path), normalized(t, without, path)
			}
			if got != want {
				t.Errorf("GET %s at %s:\n%.2000s\nbut at %s, which has the replica:\n%.2000s", path, without.Name(), got, with.Name(), want)
			}
			if needsGroup(route) && !strings.Contains(path, "missing") && !strings.HasPrefix(got, "200") {
				t.Errorf("GET %s shows nothing to compare: %.200s", path, got)
			}
		}
	}
}

// needsGroup reports whether a route reads the state of a vhost's group.
var needsGroup = regexp.MustCompile(`^/api/(queues|exchanges|bindings|consumers|sessions|policies|operator-policies|parameters|vhost-limits|shovels|` +
	`retained-messages|delayed-messages|migrations|federation-links|definitions|all-configuration|aliveness-test|` +
	`channels$|vhosts/\{vhost\}/channels|health/checks/(virtual-hosts|quorum-queues))`).MatchString

func TestEveryRouteAnswersAlikeWithAndWithoutAReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		second := joinWithoutReplicas(t, first, 2)
		want, got := populate(t, first, "near"), populate(t, second, "far")
		for i, x := range changes {
			if got[i] != want[i] {
				t.Errorf("%s %s without a replica: %s\nwith one: %s", x[0], x[1], got[i], want[i])
			}
		}
		compareRoutes(t, first, second, "far")

		far := nodetest.VhostOf(t, first, "far").Group
		near := nodetest.VhostOf(t, first, "near").Group
		if far == near {
			t.Fatalf("both vhosts are in group %d", far)
		}
		finder := first.newBridgeFinder()
		var before, after map[bridge.Bridge]bool
		eventually(t, "both shovels are known", func() bool {
			before = finder.Known()
			return len(before) == 2
		})
		moveByRequest(t, far, first, second)
		eventually(t, "the node knows its bridges", func() bool {
			after = finder.Known()
			return after != nil
		})
		if len(after) != 2 {
			t.Errorf("a shovel whose replica has left counts as deleted: %v, then %v", before, after)
		}
		compareRoutes(t, second, first, "far")

		// The only replica of the vhost far is down. Its listings must not look empty, and the vhost near
		// must still work.
		nodetest.Stop(t, second)
		for _, route := range recordedRoutes(t, "GET") {
			for i, path := range requestsOf(route, "far") {
				if status, body := nodetest.Ask(t, first, path); needsGroup(route) &&
					(status != http.StatusServiceUnavailable || !strings.Contains(body, "group 1")) {
					t.Errorf("GET %s while the group is down: %d %.200s", path, status, body)
				}
				path = requestsOf(route, "near")[i]
				if !strings.Contains(route, "{vhost}") || !needsGroup(route) || strings.Contains(path, "missing") {
					continue
				}
				if status, body := nodetest.Ask(t, first, path); status != http.StatusOK {
					t.Errorf("GET %s while another group is down: %d %.200s", path, status, body)
				}
			}
		}
		nodetest.Talk(t, first, []nodetest.Exchange{
			{Method: "GET", Path: "/api/overview", Status: 200, Says: `"unavailable_vhosts":[`},
			{Method: "GET", Path: "/api/vhosts/far", Status: 200, Says: `"stopped"`},
			{Method: "GET", Path: "/health/ready", Status: 200},
			{Method: "DELETE", Path: "/api/policies/far/it", Status: 503, Says: "no replica of group"},
			{Method: "POST", Path: "/api/definitions/far", Body: `{"queues":[{"name":"new"}]}`, Status: 503},
			{Method: "PUT", Path: "/api/queues/near/new", Body: `{}`, Status: 201},
			{Method: "DELETE", Path: "/api/vhosts/near", Status: 204},
		})
		nodetest.Talk(t, joinWithoutReplicas(t, first, 3), []nodetest.Exchange{ // it becomes ready without having heard of the group
			{Method: "GET", Path: "/api/queues/far", Status: 503},
		})
	})
}

func TestEveryRouteThatChangesAVhostIsTriedWithoutAReplica(t *testing.T) {
	// These routes need no request in the list changes: they change only the system group, or are
	// another name of a route that is tried. The move and the restore of a vhost are tried separately,
	// because they depend on the groups.
	exempt := regexp.MustCompile(`^POST /api/vhosts/\{vhost\}/(move|restore.*)$|^DELETE /api/(vhosts/\{vhost\}|(topic-)?permissions/.*|shovels/vhost/\{vhost\}/\{name\})$`)
	for _, method := range []string{"PUT", "POST", "DELETE"} {
		for _, route := range recordedRoutes(t, method) {
			pattern := regexp.MustCompile("^" + variable.ReplaceAllString(route, `[^/]+`) + `(\?.*)?$`)
			tried := slices.ContainsFunc(changes, func(x [3]string) bool { return x[0] == method && pattern.MatchString(x[1]) })
			if strings.Contains(route, "{vhost}") && !tried && !exempt.MatchString(method+" "+route) {
				t.Errorf("add %s %s to changes", method, route)
			}
		}
	}
}
