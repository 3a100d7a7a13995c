package management_test

import (
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/session/auth"
)

// withService gives a node an HTTP authentication service.
func withService(t *testing.T, c config.Config, respond func(path string, form url.Values) string) config.Config {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm() // a malformed request has no fields
		_, _ = io.WriteString(w, respond(r.URL.Path, r.PostForm))
	}))
	t.Cleanup(server.Close)
	c.AuthHTTPUserPath = server.URL + "/user"
	c.AuthHTTPVhostPath = server.URL + "/vhost"
	c.AuthHTTPResourcePath = server.URL + "/resource"
	c.AuthHTTPTopicPath = server.URL + "/topic"
	c.AuthHTTPRequestTimeout = 60
	return c
}

// serviceUsers returns passwords for byScopes: the user's scopes in hexadecimal.
func serviceUsers(*testing.T, *node.Node) func(string, []string) string {
	return func(_ string, scopes []string) string { return hex.EncodeToString([]byte(strings.Join(scopes, " "))) }
}

// byScopes is a service without state. It returns a password from serviceUsers as the first tag,
// and decides later requests by that tag.
func byScopes(path string, form url.Values) string {
	encoded, _, _ := strings.Cut(form.Get("password")+form.Get("tags"), " ")
	text, err := hex.DecodeString(encoded)
	scopes := identity.ParseScopes(strings.Fields(string(text)), identity.ScopeOptions{})
	if path == "/user" && err == nil {
		return "allow " + encoded + " " + strings.Join(scopes.Tags(), " ")
	}
	op := map[string]auth.Operation{"configure": auth.Configure, "write": auth.Write, "read": auth.Read}[form.Get("permission")]
	switch rights := scopes.In(form.Get("vhost")); {
	case rights == nil:
	case path == "/vhost",
		path == "/resource" && rights.Allows(op, form.Get("name")),
		path == "/topic" && rights.AllowsKey(op, form.Get("name"), form.Get("routing_key")):
		return "allow"
	}
	return "deny"
}

func TestOnlyTheListedBackendsAdmitUsersAndInTheirOrder(t *testing.T) {
	t.Parallel()
	// The principals of guest, whom the service accepts too, of guest when the service denies
	// everything, and of a user whom only the service knows.
	for order, want := range map[string][3]string{
		"":           {"local:guest", "local:guest", "http:ann"},
		"http,local": {"http:guest", "local:guest", "http:ann"},
		"http":       {"http:guest", "Login failed", "http:ann"},
		"local":      {"local:guest", "local:guest", "Login failed"},
	} {
		var denies atomic.Bool
		c := withService(t, settings(t, 1), func(string, url.Values) string {
			return map[bool]string{false: "allow administrator", true: "deny"}[denies.Load()]
		})
		c.AuthBackends = order
		n := start(t, c)
		ready(t, n)
		for i, login := range []string{"guest:guest", "guest:guest", "ann:secret"} {
			denies.Store(i == 1)
			if _, text := request(t, n, login, "GET", "/api/whoami", ""); !strings.Contains(text, want[i]) {
				t.Errorf("auth-backends %q, login %d: %s, want %s", order, i, text, want[i])
			}
		}
	}
}

func TestAServicesFailureIsReportedAndItsDenialEndsABrowserLogin(t *testing.T) {
	t.Parallel()
	var overrides sync.Map // responses by path
	n := start(t, withService(t, settings(t, 1), func(path string, form url.Values) string {
		if response, ok := overrides.Load(path); ok {
			return response.(string)
		}
		return byScopes(path, form)
	}))
	ready(t, n)
	password := serviceUsers(t, n)("ann", append(grant("*/*/*"), "tag:management"))
	bindToFirehose := func() error {
		conn, err := amqp.Dial("amqp://ann:" + password + "@" + address(n, "amqp"))
		if err != nil {
			return err
		}
		defer conn.Close()
		return must(conn.Channel())(t).ExchangeBind("amq.fanout", "#", "amq.rabbitmq.trace", false, nil)
	}
	if err := bindToFirehose(); !strings.Contains(fmt.Sprint(err), "needs the monitoring tag") {
		t.Errorf("a binding from the firehose: %v", err)
	}
	const cause = "responded with neither"
	for path, call := range map[string][2]string{
		"/user": {"GET", "/api/whoami"}, "/vhost": {"GET", "/api/queues"}, "/resource": {"PUT", "/api/queues/%2F/q"},
	} {
		overrides.Store(path, "<html>")
		if status, text := request(t, n, "ann:"+password, call[0], call[1], "{}"); status != 503 || !strings.Contains(text, cause) {
			t.Errorf("%s fails, %s: %d %s", path, call, status, text)
		}
		// During the handshake this client replaces the broker's text with its own.
		if err := bindToFirehose(); err == nil {
			t.Errorf("%s fails, but an AMQP client succeeds", path)
		}
		overrides.Clear()
	}
	if _, text := request(t, n, "guest:guest", "GET", "/api/audit", ""); !strings.Contains(text, cause) ||
		strings.Contains(text, password) {
		t.Errorf("audit log: %s", text)
	}
	for response, stays := range map[string]bool{"<html>": true, "deny": false, "allow monitoring": false} {
		browser := &page{}
		browser.login(t, n, "ann", password)
		overrides.Store("/user", response)
		if browser.in(t, n) != stays {
			t.Errorf("after the response %q, the browser's login stays: %v", response, !stays)
		}
		overrides.Clear()
	}
}

func TestTheServiceGetsTheVhostAndClientIDOfTheProtocolsThatHaveThem(t *testing.T) {
	t.Parallel()
	var seen sync.Map // the further fields, by user and path
	n := start(t, withService(t, withAllProtocols(settings(t, 1)), func(path string, form url.Values) string {
		fields := url.Values{"client_id": form["client_id"], "variable_map.client_id": form["variable_map.client_id"]}
		if path == "/user" {
			fields["vhost"] = form["vhost"]
		}
		seen.Store(form.Get("username")+path, fields.Encode())
		return "allow"
	}))
	ready(t, n)
	adminCall(t, n, "PUT", "/api/vhosts/plant", "{}", 201)
	_, port, _ := net.SplitHostPort(address(n, "mqtt"))
	adminCall(t, n, "PUT", "/api/global-parameters/mqtt_port_to_vhost_mapping", `{"value":{"`+port+`":"plant"}}`, 201)
	mqtttest.Dial(t, n, mqtttest.Options{User: "mapped", ID: "meter"}).Want("CONNACK 00").Subscribe("t", 1).Want("SUBACK 01")
	mqtttest.Dial(t, n, mqtttest.Options{User: "/:prefixed"}).Want("CONNACK 00")
	publish := operation{verb: "publish", name: "amq.topic", key: "k"}
	overSTOMP(t, n, "stomp", "secret", "plant")(publish)
	over091(t, n, "amqp", "secret", "plant")(publish)
	for request, want := range map[string]string{
		"mapped/user":     `^client_id=meter&vhost=plant$`,
		"mapped/vhost":    `^client_id=meter$`,
		"mapped/resource": `^client_id=meter$`,
		"mapped/topic":    `^variable_map.client_id=meter$`,
		"prefixed/user":   `^client_id=.+&vhost=%2F$`,
		"stomp/user":      `^vhost=plant$`,
		"stomp/resource":  `^$`,
		"amqp/user":       `^$`,
		"amqp/vhost":      `^$`,
	} {
		got, _ := seen.Load(request)
		if !regexp.MustCompile(want).MatchString(fmt.Sprint(got)) {
			t.Errorf("%s has the fields %q, want %s", request, got, want)
		}
	}
}
