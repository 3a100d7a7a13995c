package management_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// This test sends every route's request beside few and many other objects, and counts the bytes that it allocates.
// Every object that a request names is called x, so a new route joins by itself.

const (
	fewOthers, manyOthers = 20, 400
	// growthMax is how much a request's work may grow beyond its answer.
	growthMax = 1.5
)

// surveys are the routes that add up or search all objects of a kind, by prefix. They may grow as those do.
// An underscore ends a path.
var surveys = strings.Fields(`/api/overview /metrics /api/audit /api/message-history/ /api/migrations /api/connections/username/
	/api/health/checks/virtual-hosts /api/health/checks/quorum-queues-without-elected-leaders/all-vhosts
	/api/policies_ /api/operator-policies_ /api/parameters_ /api/parameters/{}_ /api/sessions_ /api/user-limits_
	/api/users/without-permissions /api/shovels_ /api/federation-links_`)

// elsewhere are the routes that need something which this node lacks, by prefix. They may fail.
var elsewhere = strings.Fields(`/api/backup/ /api/cluster/members/ /api/cluster/moves/ /api/link/ /api/node/log
	/api/support/ /api/feature-flags/ /api/health/checks/port-listener/ /cli/ /static/ /health/cluster /api/vhosts/{}/move
	/api/vhosts/{}/restore /api/migrations/ /api/delayed-messages/{}/ /api/queued-messages/ /api/retained-messages/
	/api/message-history/{}/ /api/queues/{}/{}/message-groups /api/queues/{}/{}/move`)

// otherNames has the values of a route's variables, if not all are x.
var otherNames = map[string][]string{
	"/api/exchanges/{}/{}/bindings/{} GET":                {"x", "x", "source"},
	"/api/vhosts/{} DELETE":                               {"spare"},
	"/api/vhosts/{} PUT":                                  {"new"},
	"/api/user-limits/{}/{} PUT":                          {"x", api.LimitChannels},
	"/api/user-limits/{}/{} DELETE":                       {"x", api.LimitChannels},
	"/api/vhost-limits/{}/{} PUT":                         {"x", api.LimitConnections},
	"/api/vhost-limits/{}/{} DELETE":                      {"x", api.LimitConnections},
	"/api/health/checks/certificate-expiration/{}/{} GET": {"1", "days"},
	"/api/health/checks/protocol-listener/{} GET":         {"amqp"},
}

// allNames is otherNames for all routes with a prefix.
var allNames = map[string][]string{
	"/api/parameters/{}":          {"shovel"},
	"/api/queues/{}/{}/positions": {"x", "stream"},
	"/api/queues/{}/{}/truncate":  {"x", "stream"},
}

const (
	allRights    = `"configure":".*","write":".*","read":".*"`
	somePolicy   = `"pattern":"^x$","definition":{"max-length":9}`
	definedAsX   = `"vhost":"x","name":"x"`
	bindingFromX = `"vhost":"x","source":"x","destination":"x","routing_key":"x","destination_type":`
	someShovel   = `"value":{"src-uri":"amqp:///x","src-queue":"idle","dest-uri":"amqp:///x","dest-queue":"x"}`
	// namedObjects are the definitions of the objects that the requests name.
	namedObjects = `{
"vhosts":[{"name":"x","metadata":{"protected_from_deletion":false}},{"name":"spare"}],
"users":[{"name":"x","password_hash":"","tags":""}],
"permissions":[{"user":"x","vhost":"x",` + allRights + `},{"user":"guest","vhost":"x",` + allRights + `}],
"topic_permissions":[{"user":"x","vhost":"x","exchange":"x","write":"","read":""}],
"global_parameters":[{"name":"x","value":1}],
"policies":[{` + definedAsX + `,` + somePolicy + `}],
"parameters":[{` + definedAsX + `,"component":"operator_policy","value":{` + somePolicy + `}},
	{` + definedAsX + `,"component":"shovel",` + someShovel + `}],
"queues":[{` + definedAsX + `,"durable":true},{"vhost":"x","name":"stream","durable":true,"arguments":{"x-queue-type":"stream"}}],
"exchanges":[{` + definedAsX + `,"type":"direct","durable":true}],
"bindings":[{` + bindingFromX + `"queue"},{` + bindingFromX + `"exchange"}]}`
)

// bodies has the requests' bodies, by the prefix of their route. Others send an empty object.
var bodies = map[string]string{
	"/api/definitions":             `{"queues":[{"vhost":"x","name":"x","durable":true}],"bindings":[{` + bindingFromX + `"queue"}]}`,
	"/api/exchanges/{}/{} ":        `{"type":"direct","durable":true}`,
	"/api/exchanges/{}/{}/":        `{"routing_key":"none","payload":"","payload_encoding":"string","properties":{}}`,
	"/api/queues/{}/{} ":           `{"durable":true}`,
	"/api/queues/{}/{}/get":        `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`,
	"/api/queues/{}/{}/positions/": `{"offset":0}`,
	"/api/queues/{}/{}/truncate":   `{"before_offset":0}`,
	"/api/parameters/":             `{` + someShovel + `}`,
	"/api/global-parameters/":      `{"value":2}`,
	"/api/user-limits/":            `{"value":1000}`,
	"/api/vhost-limits/":           `{"value":1000}`,
	"/api/policies/":               `{` + somePolicy + `}`,
	"/api/operator-policies/":      `{` + somePolicy + `}`,
	"/api/permissions/":            `{"configure":"a","write":"b","read":"c"}`,
	"/api/topic-permissions/{}/{}": `{"exchange":"x","write":"b","read":"c"}`,
	"/api/users/{} ":               `{"password_hash":"","tags":"monitoring"}`,
}

// crowd is a node with the named objects, and a growing number of others.
type crowd struct {
	*testing.T
	n        *node.Node
	nodeName string
	others   int
	client   *amqp.Connection // it consumes from the queue x
}

// growTo adds tenants, and gives the vhost x as many queues, exchanges, bindings and clients.
func (c *crowd) growTo(count int) {
	d := map[string][]any{}
	add := func(section, format string, i int) {
		d[section] = append(d[section], json.RawMessage(fmt.Sprintf(format, i)))
	}
	for i := c.others; i < count; i++ {
		add("vhosts", `{"name":"o%d"}`, i)
		add("users", `{"name":"o%d","password_hash":"","tags":""}`, i)
		add("permissions", `{"user":"o%[1]d","vhost":"o%[1]d",`+allRights+`}`, i)
		add("topic_permissions", `{"user":"o%[1]d","vhost":"o%[1]d","exchange":"e","write":"","read":""}`, i)
		add("queues", `{"vhost":"x","name":"o%d","durable":true}`, i)
		add("exchanges", `{"vhost":"x","name":"o%d","type":"direct","durable":true}`, i)
		add("bindings", `{"vhost":"x","source":"o%[1]d","destination":"o%[1]d","destination_type":"queue","routing_key":""}`, i)
	}
	text, _ := json.Marshal(d) // it has only valid JSON
	adminCall(c.T, c.n, "POST", "/api/definitions", string(text), http.StatusNoContent)
	for ; c.others < count; c.others++ {
		c.consume(fmt.Sprint("o", c.others))
	}
	time.Sleep(time.Minute) // for the work that follows a change
}

// consume connects a client whose session is named after its queue.
func (c *crowd) consume(queue string) *amqp.Connection {
	conn, err := nodetest.DialConfig("amqp://guest:guest@"+nodetest.Address(c.n, "amqp")+"/x",
		amqp.Config{Properties: amqp.Table{"x-session-id": queue}})
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { _ = conn.Close() }) // it may be closed already
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.Consume(queue, "", false, false, false, false, nil)
	}
	if err != nil {
		c.Fatal(err)
	}
	return conn
}

// reset undoes the changes of the last request.
func (c *crowd) reset() {
	adminCall(c.T, c.n, "POST", "/api/definitions", namedObjects, http.StatusNoContent)
	adminCall(c.T, c.n, "PUT", "/api/queues/x/stream/positions/x", `{"offset":0}`, http.StatusNoContent)
	request(c.T, c.n, "guest:guest", "DELETE", "/api/vhosts/new", "")
	if c.client != nil {
		_ = c.client.Close() // the request may have closed it
	}
	c.client = c.consume("x")
}

// pathOf fills in a route's variables.
func (c *crowd) pathOf(route string) string {
	connection := fmt.Sprint(c.client.LocalAddr(), " -> ", c.client.RemoteAddr())
	names := otherNames[route]
	for prefix, all := range allNames {
		if strings.HasPrefix(route, prefix) {
			names = all
		}
	}
	if strings.HasPrefix(route, "/api/nodes/{}") || strings.HasPrefix(route, "/api/auth/attempts/{}") {
		names = []string{c.nodeName}
	} else if strings.HasPrefix(route, "/api/connections/{}") {
		names = []string{connection}
	} else if strings.HasPrefix(route, "/api/channels/{}") {
		names = []string{connection + " (1)"}
	}
	path, _, _ := strings.Cut(route, " ")
	for _, name := range names {
		path = strings.Replace(path, "{}", url.PathEscape(name), 1)
	}
	return strings.ReplaceAll(path, "{}", "x")
}

type cost struct {
	work, answer float64 // in bytes
	failure      string
}

// measure returns the lowest cost of a few requests, because a periodic task may run during one.
func (c *crowd) measure(route string) cost {
	lowest, body := cost{work: math.Inf(1)}, ""
	_, method, _ := strings.Cut(route, " ")
	if method == "PUT" || method == "POST" {
		for prefix, text := range bodies {
			if strings.HasPrefix(route, prefix) {
				body = text
			}
		}
		body = cmp.Or(body, "{}")
	}
	for range 3 {
		var before, after runtime.MemStats
		path := c.pathOf(route)
		if strings.HasPrefix(route, "/api/shovels/vhost/") {
			time.Sleep(5 * time.Second) // for the shovel to start
		}
		runtime.ReadMemStats(&before)
		status, text := request(c.T, c.n, "guest:guest", method, path, body)
		runtime.ReadMemStats(&after)
		lowest.work, lowest.answer = min(lowest.work, float64(after.TotalAlloc-before.TotalAlloc)), float64(max(len(text), 1))
		if status >= http.StatusBadRequest {
			lowest.failure = fmt.Sprintf("%d %.100s", status, text)
		}
		if method != "GET" {
			c.reset()
		}
	}
	return lowest
}

// poolsDrop reports whether the race detector is on. A sync.Pool then drops buffers at random, which adds to about every
// second measurement. Work that grows does so in every request.
func poolsDrop() bool {
	build, _ := debug.ReadBuildInfo()
	return slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// routesToMeasure returns the routes that read, or that name an object. The others change the node or the cluster.
func routesToMeasure(t *testing.T) []string {
	text, err := os.ReadFile("../../testing/tidy/testdata/routes.txt") // TestSurfaceOfRoutes keeps it complete
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(route string) bool {
		return !strings.HasSuffix(route, " GET") && !strings.Contains(route, "{}") && route != "/api/definitions POST"
	})
}

func TestARequestCostsWhatItsAnswerCosts(t *testing.T) {
	routes := routesToMeasure(t)
	nodetest.Simulate(t, func(t *testing.T) {
		c := &crowd{T: t, n: start(t, settings(t, 1))}
		ready(t, c.n)
		var overview api.Overview
		if _, text := nodetest.Ask(t, c.n, "/api/overview"); json.Unmarshal([]byte(text), &overview) != nil {
			t.Fatal(text)
		}
		c.nodeName = overview.Node
		c.reset()
		c.growTo(fewOthers)
		small := map[string]cost{}
		for _, route := range routes {
			small[route] = c.measure(route)
		}
		c.growTo(manyOthers)
		for _, route := range routes {
			isPrefix := func(prefix string) bool { return strings.HasPrefix(strings.Replace(route, " ", "_", 1), prefix) }
			a, b := small[route], c.measure(route)
			allowed := max(b.answer/a.answer, 1)
			if slices.ContainsFunc(surveys, isPrefix) {
				allowed = manyOthers / fewOthers
			}
			for tries := 0; poolsDrop() && tries < 10 && b.work/a.work > growthMax*allowed; tries++ {
				b.work = min(b.work, c.measure(route).work)
			}
			if b.work/a.work > growthMax*allowed {
				t.Errorf("%s: the work grows from %.0f to %.0f bytes, and the answer from %.0f to %.0f",
					route, a.work, b.work, a.answer, b.answer)
			}
			if b.failure != "" && !slices.ContainsFunc(elsewhere, isPrefix) {
				t.Errorf("%s fails, so its work is unknown: %s", route, b.failure)
			}
		}
	})
}
