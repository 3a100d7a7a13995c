//go:build interop

package compatibility

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// request sends a request as a user, or without a login if user is "".
func (r *run) request(user, method, path, body string) (status int, response string) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), harness.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.node.Admin+path, strings.NewReader(body))
	r.must(err)
	if user != "" {
		request.SetBasicAuth(user, user)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Close = true // the node restarts
	answer, err := http.DefaultClient.Do(request)
	r.must(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	r.must(err)
	return answer.StatusCode, string(text)
}

// call sends an administrator's request below /api, which must succeed.
func (r *run) call(method, path, body string) string {
	r.Helper()
	status, response := r.request("guest", method, "/api/"+path, body)
	if status/100 != 2 {
		r.Fatalf("%s %s: %d %s", method, path, status, response)
	}
	return response
}

const allPermissions = `{"configure":".*","write":".*","read":".*"}`

// addUser adds a user who may configure and write everything in the vhosts.
func (r *run) addUser(name, tag, read string, vhosts ...string) {
	r.call("PUT", "users/"+name, fmt.Sprintf(`{"password":%q,"tags":%q}`, name, tag))
	for _, vhost := range vhosts {
		r.call("PUT", "permissions/"+url.PathEscape(vhost)+"/"+name, fmt.Sprintf(`{"configure":".*","write":".*","read":%q}`, read))
	}
}

// furnish creates the users and objects that exist before the restart.
func (r *run) furnish() {
	r.must(harness.MakeVhost("http://"+r.node.Admin, "shop"))
	r.addUser("app", "", ".*", "/", "shop")
	r.addUser("narrow", "", "^(own|shared|relay) ", "/")
	r.addUser("monitor", "monitoring", ".*", "/")
	r.addUser("tenant", "policymaker", ".*", "shop")
	r.call("PUT", "policies/shop/p", `{"pattern":"^orders$","definition":{"max-length":100},"apply-to":"queues","priority":1}`)
	r.call("PUT", "vhost-limits/shop/max-queues", `{"value":50}`)
	c := r.client("app", "shop")
	defer c.close()
	c.exchange("x", "topic", nil).queue("orders", amqp.Table{"x-queue-type": "quorum"}).bind("orders", "a.#", "x", nil)
	if result := c.queue("idle", nil).publish("x", "a.b", "one", "two").result(); result != "ok" {
		r.Fatalf("declaring the queues: %s", result)
	}
	if selected("again") {
		r.store()
	}
}

// consuming returns a client with a consumer, so that the listings have a row for each.
func (r *run) consuming() *client {
	c := r.client("app", "shop")
	c.properties = amqp.Table{"x-session-id": "s"}
	c.do(func(ch *amqp.Channel) error { return errorOf(ch.Consume("idle", "c", false, false, false, false, nil)) })
	r.see("consumer", c.result())
	return c
}

// The routes whose responses are compared: the types of all fields, or also their values.
const (
	typedRoutes = `overview nodes nodes/understudy@1 connections channels consumers sessions groups cluster/members cluster/placement
		cluster/settings link upgrade status feature-flags deprecated-features encryption backup global-parameters cluster-name
		health/checks/alarms health/checks/virtual-hosts health/checks/is-in-service health/checks/node-is-quorum-critical
		health/checks/protocol-listener/amqp health/checks/port-listener/1 aliveness-test/shop auth shovels federation-links
		vhosts vhosts/shop vhosts/shop/connections users definitions support queues/shop/orders/messages
		delayed-messages/shop retained-messages/shop migrations`
	exactRoutes = `queues/shop queues/shop/orders queues/shop/none queues/shop?page=1&page_size=1 queues/shop?columns=name,messages
		queues/shop/orders/bindings exchanges/shop exchanges/shop/x exchanges/shop/x/bindings/source bindings/shop
		bindings/shop/e/x/q/orders policies policies/shop/p operator-policies permissions topic-permissions users/app/permissions
		vhost-limits user-limits parameters definitions/shop whoami version none`
)

// changes are requests in the order in which they are sent. The user tenant sends each first.
var changes = []struct{ method, path, body string }{
	{"PUT", "queues/shop/made", `{"durable":true}`},
	{"PUT", "queues/shop/made", `{"durable":false}`},
	{"PUT", "queues/shop/odd", `{"durable":true,"arguments":{"x-message-deduplication":"yes"}}`},
	{"PUT", "queues/shop/invalid", `{"durable":true,"arguments":{"x-max-length":"a"}}`},
	{"PUT", "queues/shop/plain", `{}`},
	{"PUT", "exchanges/shop/made", `{"type":"fanout"}`},
	{"PUT", "exchanges/shop/invalid", `{"type":"none"}`},
	{"POST", "bindings/shop/e/made/q/made", `{"routing_key":"k"}`},
	{"POST", "exchanges/shop/made/publish", `{"properties":{},"routing_key":"k","payload":"a","payload_encoding":"string"}`},
	{"POST", "queues/shop/made/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`},
	{"DELETE", "queues/shop/made/contents", ""},
	{"DELETE", "bindings/shop/e/made/q/made/k", ""},
	{"PUT", "policies/shop/made", `{"pattern":"^m","definition":{"ha-mode":"all","message-ttl":1000}}`},
	{"PUT", "policies/shop/unknown", `{"pattern":"^m","definition":{"unknown":1}}`},
	{"PUT", "policies/shop/lookahead", `{"pattern":"^(?!o)z","definition":{"max-length":1}}`},
	{"PUT", "operator-policies/shop/made", `{"pattern":"^m","definition":{"max-length":1}}`},
	{"PUT", "users/made", `{"password":"a","tags":"management"}`},
	{"PUT", "users/made", `{"tags":"monitoring"}`},
	{"PUT", "users/made", `{"password_hash":"","tags":""}`},
	{"PUT", "users/bare", `{"tags":""}`},
	{"PUT", "permissions/shop/made", `{"configure":"(","write":"","read":""}`},
	{"PUT", "topic-permissions/shop/made", `{"exchange":"x","write":"a","read":"b"}`},
	{"PUT", "user-limits/made/max-connections", `{"value":1}`},
	{"PUT", "vhosts/made", `{"description":"d","default_queue_type":"quorum"}`},
	{"POST", "definitions", `{"queues":[{"vhost":"shop","name":"imported"}]}`},
	{"GET", "queues/shop/imported", ""},
	{"POST", "definitions", `{"queues":[{"vhost":"shop","name":"odd2","durable":true,"arguments":{"x-message-deduplication":"yes"}}]}`},
	{"POST", "definitions", `{"policies":[{"vhost":"shop","name":"u","pattern":"^u","definition":{"unknown":1}}]}`},
	{"POST", "definitions", `{"policies":[{"vhost":"shop","name":"d","pattern":"^u","definition":{"x-cache-size":"many"}}]}`},
	{"POST", "definitions", `{"policies":[{"vhost":"shop","name":"m","pattern":"^u","definition":{"mqtt-single-receiver":"yes"}}]}`},
	{"POST", "definitions", `{`},
	{"DELETE", "queues/shop/made", ""},
	{"DELETE", "exchanges/shop/made", ""},
	{"DELETE", "policies/shop/made", ""},
	{"DELETE", "users/made", ""},
	{"DELETE", "vhosts/made", ""},
}

func callRoutes(r *run) {
	c := r.consuming()
	defer c.close()
	for path := range strings.FieldsSeq(typedRoutes) {
		r.get(path, false)
	}
	for path := range strings.FieldsSeq(exactRoutes) {
		r.get(path, true)
	}
	for path := range strings.FieldsSeq("/ /health/live /health/ready /health/active /health/cluster /health/may-stop /metrics") {
		if status, _ := r.request("", "GET", path, ""); status != http.StatusNotFound {
			r.see("GET "+path, status)
		}
	}
	defer r.request("guest", "DELETE", "/api/policies/shop/d", "") // not every version has imported these
	defer r.request("guest", "DELETE", "/api/policies/shop/m", "")
	for i, x := range changes {
		for _, user := range []string{"tenant", "guest"} {
			name := fmt.Sprintf("change %d, %s %s as %s", i+1, x.method, x.path, user)
			status, response := r.request(user, x.method, "/api/"+x.path, x.body)
			r.see(name, status)
			if status == http.StatusOK {
				r.seeJSON(name+" ", response, true)
			}
		}
	}
	r.removePassword()
}

// removePassword updates a user as the topology operator does, which omits an empty hash.
func (r *run) removePassword() {
	r.addUser("updated", "management", "")
	defer r.call("DELETE", "users/updated", "")
	r.call("PUT", "users/updated", `{"tags":"management","hashing_algorithm":"rabbit_password_hashing_sha256"}`)
	status, _ := r.request("updated", "GET", "/api/whoami", "")
	r.see("login with a removed password", status)
}

// get records a route's status for each kind of user, and the administrator's response. It skips a
// route that the node lacks.
func (r *run) get(path string, exact bool) {
	status, response := r.request("guest", "GET", "/api/"+path, "")
	if status == http.StatusNotFound && !strings.HasSuffix(path, "none") {
		return
	}
	r.see("GET "+path, status)
	r.seeJSON("GET "+path+" ", response, exact && status == http.StatusOK)
	for _, user := range []string{"monitor", "tenant", "app"} {
		status, _ := r.request(user, "GET", "/api/"+path, "")
		r.see("GET "+path+" as "+user, status)
	}
}

// seeJSON records the type of each field of a JSON text, and with exact also its value.
func (r *run) seeJSON(prefix, text string, exact bool) {
	var value any
	if json.Unmarshal([]byte(text), &value) == nil {
		r.seeValue(prefix, value, exact)
	}
}

var (
	// timedFields exist or not depending on the time that has passed.
	timedFields = regexp.MustCompile(`\.(idle_since|message_stats|\w+_details|problems|samples)$`)
	// varyingFields have values that depend on the build, the host or the time.
	varyingFields = regexp.MustCompile(`\.(product_version|understudy_feature_level|memory|pid|peer_port|connection_name)$|_details\.`)
)

func (r *run) seeValue(path string, value any, exact bool) {
	if timedFields.MatchString(path) {
		return
	}
	switch x := value.(type) {
	case map[string]any:
		for key, field := range x {
			r.seeValue(path+"."+key, field, exact)
		}
	case []any:
		for i, element := range x {
			index := ""
			if exact {
				index = fmt.Sprint(i)
			}
			r.seeValue(path+"["+index+"]", element, exact)
		}
	case nil:
	default:
		if exact && !varyingFields.MatchString(path) {
			r.see(path, fmt.Sprintf("%#v", x))
		} else {
			r.see(path, fmt.Sprintf("%T", x))
		}
	}
}
