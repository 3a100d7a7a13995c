package management_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/entrances"
)

// startForAllLogins starts a node that has an LDAP directory, an HTTP authentication service and a
// port for client certificates.
func startForAllLogins(t *testing.T) (*node.Node, *certstest.Authority) {
	authority := certstest.New(t)
	c := withService(t, withDirectory(t, settings(t, 1)), byScopes)
	files, _ := authority.Issue("broker")
	c.AMQPS = "127.0.0.1:0"
	c.TLSCert = files.Cert
	c.TLSKey = files.Key
	c.TLSCA = files.CA
	c.TLSLoginFrom = certs.CommonName
	n := start(t, c)
	ready(t, n)
	return n, authority
}

// anonymous is SASL ANONYMOUS.
type anonymous struct{}

func (anonymous) Mechanism() string { return "ANONYMOUS" }
func (anonymous) Response() string  { return "" }

// allLoginMethods returns a client that performs operations for each login method, in the vhost of
// that method's name, which the function furnish creates. Each user may use the names that begin
// with "mine" or "amq.", and no others.
func allLoginMethods(t *testing.T, n *node.Node, authority *certstest.Authority, furnish func(vhost string)) map[string]entrance {
	const pattern = `^(mine|amq\\.|s[0-9])` // s1 is the first shovel's queue for refused messages
	adminCall(t, n, "PUT", "/api/users/tenant", `{"password":"secret","tags":"policymaker"}`, 201)
	for method := range entrances.LoginMethods {
		furnish(method)
		user := map[bool]string{false: "tenant", true: "guest"}[method == "ANONYMOUS"]
		adminCall(t, n, "PUT", "/api/permissions/"+method+"/"+user,
			fmt.Sprintf(`{"configure":"%[1]s","write":"%[1]s","read":"%[1]s"}`, pattern), 204)
	}
	scopes := append(grant("*/mine*/*", "*/amq.*/*"), "tag:management")
	token := tokenUsers(t, n)("holder", scopes)
	password := directoryUsers(t, n)("member", scopes)
	urls := map[string]string{"amqp": "amqp://" + address(n, "amqp"), "amqps": "amqps://" + address(n, "amqp/ssl")}
	bySASL := func(scheme, vhost string, mechanism amqp.Authentication, secure *tls.Config) entrance {
		options := amqp.Config{Vhost: vhost, SASL: []amqp.Authentication{mechanism}, TLSClientConfig: secure}
		return overConnection(t, must(amqp.DialConfig(urls[scheme], options))(t))
	}
	files, _ := authority.Issue("tenant")
	certified := &tls.Config{
		ServerName: "localhost", RootCAs: authority.Pool(),
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(files.Cert, files.Key))(t)},
	}
	browser := &page{}
	browser.login(t, n, "tenant", "secret")
	all := map[string]entrance{
		"PLAIN":     over091(t, n, "tenant", "secret", "PLAIN"),
		"AMQPLAIN":  bySASL("amqp", "AMQPLAIN", &amqp.AMQPlainAuth{Username: "tenant", Password: "secret"}, nil),
		"ANONYMOUS": bySASL("amqp", "ANONYMOUS", anonymous{}, nil),
		"EXTERNAL":  bySASL("amqps", "EXTERNAL", &amqp.ExternalAuth{}, certified),
		"oauth2":    over091(t, n, "holder", token, "oauth2"),
		"ldap":      over091(t, n, "member", password, "ldap"),
		"service":   over091(t, n, "customer", serviceUsers(t, n)("customer", scopes), "service"),
		"basic":     overHTTP(t, n, "tenant:secret", "basic", false),
		"bearer":    overAPI(t, "bearer", false, withBearer(t, n, token)),
		"cookie": overAPI(t, "cookie", false, func(method, path, body string) (int, string) {
			return browser.call(t, n, method, path, body)
		}),
		"bridge": overShovel(t, n, "tenant", "bridge"),
	}
	entrances.Require(t, entrances.LoginMethods, all)
	return all
}

func withBearer(t *testing.T, n *node.Node, token string) func(method, path, body string) (int, string) {
	return func(method, path, body string) (int, string) {
		r := must(http.NewRequestWithContext(t.Context(), method, "http://"+address(n, "http")+path, strings.NewReader(body)))(t)
		r.Header.Set("Authorization", "Bearer "+token)
		answer := must(http.DefaultClient.Do(r))(t)
		defer answer.Body.Close()
		return answer.StatusCode, string(must(io.ReadAll(answer.Body))(t))
	}
}

func TestEveryLoginMethodGetsItsUsersPermissionsAndNoOthers(t *testing.T) {
	t.Parallel()
	n, authority := startForAllLogins(t)
	for method, do := range allLoginMethods(t, n, authority, func(vhost string) { furnishVhost(t, n, vhost, "tenant", ".*") }) {
		for _, c := range []struct {
			operation
			allowed bool
		}{
			{operation{verb: "queue", name: "mine2"}, true},
			{operation{verb: "queue", name: "secret2"}, false},
			{operation{verb: "publish", name: "amq.topic", key: "mine.a"}, true},
			{operation{verb: "publish", name: "secretx"}, false},
			{operation{verb: "publish", name: "amq.session"}, false},
			{operation{verb: "get", name: "mine"}, true},
			{operation{verb: "get", name: "secretq"}, false},
		} {
			// A shovel's status does not distinguish a missing permission from other refusals.
			if got := do(c.operation); (got == accepted) != c.allowed || (got == refused && method != "bridge") {
				t.Errorf("%s, %v: %s", method, c.operation, got)
			}
		}
	}
}

// costly is a publish whose routing through many selectors (see furnishCostly) exceeds the work
// limit, unless its header is short.
func costly(headerBytes int) operation {
	return operation{verb: "publish", name: "mine.costly", key: "k", arguments: map[string]any{"s": strings.Repeat("x", headerBytes)}}
}

// furnishCostly creates a test vhost with an exchange whose bindings' selectors each read the whole
// header s.
func furnishCostly(t *testing.T, n *node.Node, vhost string) {
	furnishVhost(t, n, vhost, "tenant", ".*")
	ch := must(inVhost(t, n, vhost).Channel())(t)
	err := ch.ExchangeDeclare("mine.costly", "fanout", true, false, false, false, nil)
	err = errors.Join(err, ch.ExchangeBind("mine.costly", "mine.costly", "amq.topic", false, nil)) // for MQTT
	const bindings = 300
	for i := 0; i < bindings && err == nil; i++ {
		selector := amqp.Table{"x-selector": fmt.Sprintf("s LIKE '%%%sy%d' OR s = 'x'", strings.Repeat("x", 100), i)}
		err = ch.QueueBind("mine", "", "mine.costly", i < bindings-1, selector)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func checkWorkLimit(t *testing.T, name string, do entrance) {
	t.Helper()
	if cheap, dear := do(costly(1)), do(costly(50_000)); cheap != accepted || dear != refused {
		t.Errorf("%s: a publish within the work limit is %s, and one beyond it is %s", name, cheap, dear)
	}
}

func TestTheWorkLimitHoldsAtEveryEntrance(t *testing.T) {
	t.Parallel()
	n := start(t, withProbes(withAllProtocols(settings(t, 1))))
	ready(t, n)
	adminCall(t, n, "PUT", "/api/users/tenant", `{"password":"secret","tags":"policymaker"}`, 201)
	for name, do := range allEntrances(t, n, "tenant", func(vhost string) { furnishCostly(t, n, vhost) }) {
		if name == "history" { // only an administrator finds a message that the work limit has refused
			do = overHistory(t, n, "guest:guest", "tenanthistory")
		}
		if name == "metrics" { // a scrape publishes nothing
			checkFilterLimits(t, n, do)
			continue
		}
		if name == "probe" { // it lists only vhosts and nodes
			checkProbeLimits(t, do)
			continue
		}
		if name == "retained" || name == "repair" || name == "groups" { // they route nothing; core's tests bound their reads and commands
			continue
		}
		if name != "definitions" {
			checkWorkLimit(t, name, do)
			continue
		}
		// An import publishes nothing. Its costliest command is a policy, whose pattern is matched
		// against every object's name.
		policy := `{"policies":[{"name":"p","pattern":"` + strings.Repeat("(?:.?){1000}", 85) + `!","definition":{"max-length":1}}]}`
		if status, text := request(t, n, "guest:guest", "POST",
			"/api/definitions/tenantdefinitions", policy); !strings.Contains(text, "limit is") {
			t.Errorf("definitions: an oversized pattern: %d %s", status, text)
		}
	}
}

func TestTheWorkLimitHoldsForEveryLoginMethod(t *testing.T) {
	t.Parallel()
	n, authority := startForAllLogins(t)
	for method, do := range allLoginMethods(t, n, authority, func(vhost string) { furnishCostly(t, n, vhost) }) {
		checkWorkLimit(t, method, do)
	}
}
