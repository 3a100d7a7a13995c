package management_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/session/auth"
)

// namesake is one of several users who share a name.
type namesake struct {
	name, password, principal string
}

func (u namesake) login() string { return u.name + ":" + u.password }

// owner returns the user's value in the owner field of listings.
func (u namesake) owner() string {
	if strings.HasPrefix(u.principal, "local:") {
		return ""
	}
	return u.principal
}

func (u namesake) dial(t *testing.T, n *node.Node, session string) (*amqp.Connection, error) {
	config := amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: u.name, Password: u.password}}, Vhost: "/"}
	if session != "" {
		config.Properties = amqp.Table{"x-session-id": session}
	}
	c, err := amqp.DialConfig("amqp://"+address(n, "amqp"), config)
	if err == nil {
		t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func getAs[T any](t *testing.T, n *node.Node, login, path string) (value T) {
	t.Helper()
	if status, text := request(t, n, login, "GET", path, ""); status != 200 || json.Unmarshal([]byte(text), &value) != nil {
		t.Fatalf("GET %s: %d %s", path, status, text)
	}
	return value
}

// namesakesOf creates a local user and returns it, followed by three token users of the same name:
// two subjects of one provider, and the first subject at another provider.
func namesakesOf(t *testing.T, n *node.Node, name, tag string) []namesake {
	t.Helper()
	const key = "a key of the tests, with more than 32 bytes"
	const provider = `"%s":{"issuer":"https://%[1]s.invalid","signing_keys":{"default":{"kty":"MAC","value":"` + key + `%[1]s"}}}`
	rules := `{"value":{"scope_prefix":"","preferred_username_claims":["name"],
		"resource_servers":{"a":{"oauth_provider_id":"a"},"b":{"oauth_provider_id":"b"}},
		"oauth_providers":{` + fmt.Sprintf(provider, "a") + "," + fmt.Sprintf(provider, "b") + `}}}`
	if status, text := request(t, n, "guest:guest", "PUT", "/api/global-parameters/oauth2", rules); status >= 300 {
		t.Fatal(text)
	}
	hash := toJSON(t, auth.HashPassword("secret"))
	adminCall(t, n, "PUT", "/api/users/"+url.PathEscape(name), `{"password_hash":`+hash+`,"tags":"`+tag+`"}`, 201)
	adminCall(t, n, "PUT", "/api/permissions/%2F/"+url.PathEscape(name), `{"configure":"^mine","write":"^(mine|amq)","read":"^mine"}`, 201)
	users := []namesake{{name: name, password: "secret"}}
	for _, x := range [][2]string{{"a", "1"}, {"a", "2"}, {"b", "1"}} {
		signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key + x[0])}, nil))(t)
		claims := toJSON(t, map[string]any{
			"aud": x[0], "iss": "https://" + x[0] + ".invalid", "sub": x[1], "name": name,
			"scope": append(grant("*/mine*"), "tag:"+tag), "exp": time.Now().Add(time.Hour).Unix(),
		})
		users = append(users, namesake{name: name, password: must(must(signer.Sign([]byte(claims)))(t).CompactSerialize())(t)})
	}
	for i, u := range users {
		self := getAs[api.Account](t, n, u.login(), "/api/whoami")
		if self.Name != name || slices.ContainsFunc(users, func(other namesake) bool { return other.principal == self.Principal }) {
			t.Fatalf("user %d is %+v", i, self)
		}
		users[i].principal = self.Principal
	}
	return users
}

func TestUsersOfOneNameShareNothingButTheValuesOfLimits(t *testing.T) {
	t.Parallel()
	configs := nodetest.Together(t, 2)
	n, far := start(t, configs[0]), start(t, configs[1])
	ready(t, n, far)
	users := namesakesOf(t, n, "app", "management")
	// Making a change through a node ensures that the node has applied all earlier changes.
	adminCall(t, far, "PUT", "/api/global-parameters/far", `{"value":1}`, 201)
	adminCall(t, far, "PUT", "/api/user-limits/app/max-connections", `{"value":2}`, 204)
	adminCall(t, far, "PUT", "/api/user-limits/app/max-channels", `{"value":2}`, 204)
	adminCall(t, n, "PUT", "/api/global-parameters/near", `{"value":1}`, 201)
	var connections []*amqp.Connection
	for i, u := range users {
		c := must(u.dial(t, n, "id"))(t) // no session is taken over
		must(must(c.Channel())(t).QueueDeclare(fmt.Sprint("mine", i), false, false, true, false, nil))(t)
		connections = append(connections, c)
	}
	open := func(when string, from int) {
		t.Helper()
		for i, c := range connections[from:] {
			if ch, err := c.Channel(); err != nil || ch.Close() != nil {
				t.Fatalf("%s: the connection of %s has ended: %v", when, users[from+i].principal, err)
			}
		}
	}
	for i, u := range users {
		seesOnlyItsOwn(t, n, u, users[(i+1)%len(users)])
		ch := must(connections[i].Channel())(t)
		_, _, err := ch.Get(fmt.Sprint("mine", (i+1)%len(users)), true)
		wantRefusal(t, err, "RESOURCE_LOCKED")
		_, err = must(connections[i].Channel())(t).QueueDeclare("secret", false, false, false, false, nil)
		wantRefusal(t, err, "ACCESS_REFUSED")
		hasItsOwnCounts(t, n, far, u)
	}
	open("after the namesakes have reached their limits", 0)

	lines := getAs[[]api.AuditLine](t, n, "guest:guest", "/api/audit?count=1000")
	for _, u := range users {
		for _, x := range [][2]string{{"login", ""}, {"denied", "secret"}, {"denied", "connection limit"}, {"denied", "channels"}} {
			if !slices.ContainsFunc(lines, func(l api.AuditLine) bool {
				return l.Event == x[0] && l.User == "app" && l.Principal == u.principal && strings.Contains(l.Text, x[1])
			}) {
				t.Errorf("the audit log has no line %q of %s", x, u.principal)
			}
		}
	}

	closes := func(i int, method, path, login string) {
		t.Helper()
		closed := connections[i].NotifyClose(make(chan *amqp.Error, 1))
		talkAs(t, n, login, []exchange{{method, path, "", 204, ""}})
		wantClosed(t, closed, "")
		open(method+" "+path, i+1)
	}
	adminCall(t, n, "PUT", "/api/users/app", `{"password":"changed","tags":"management"}`, 204)
	closes(0, "DELETE", "/api/users/app", "guest:guest")
	closes(1, "DELETE", "/api/connections/username/app", users[1].login())
	closes(2, "DELETE", "/api/connections/username/app?owner="+url.QueryEscape(users[2].owner()), "guest:guest")
	closes(3, "DELETE", "/api/connections/username/app", users[3].login())
}

func wantRefusal(t *testing.T, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want %s", err, reason)
	}
}

// seesOnlyItsOwn checks the listings of a user with one connection, channel and session.
func seesOnlyItsOwn(t *testing.T, n *node.Node, u, other namesake) {
	t.Helper()
	type row struct{ Name, Owner string }
	for _, path := range []string{"/api/connections", "/api/connections/username/app", "/api/channels", "/api/sessions"} {
		if rows := getAs[[]row](t, n, u.login(), path); len(rows) != 1 || rows[0].Owner != u.owner() {
			t.Errorf("%s sees in %s: %+v", u.principal, path, rows)
		}
	}
	theirs := url.PathEscape(getAs[[]row](t, n, other.login(), "/api/connections")[0].Name)
	owner := "?owner=" + url.QueryEscape(other.owner())
	talkAs(t, n, u.login(), []exchange{
		{"GET", "/api/connections/" + theirs, "", 404, ""},
		{"DELETE", "/api/connections/" + theirs, "", 403, ""},
		{"DELETE", "/api/connections/username/app" + owner, "", 403, ""},
		{"DELETE", "/api/sessions/%2F/id" + owner, "", 404, ""},
		{"PUT", "/api/users/app", `{"password":"taken"}`, 403, ""},
	})
}

// hasItsOwnCounts checks that a user's limits count only that user. The user has one connection and
// one channel at n, and uses up the rest at the node far.
func hasItsOwnCounts(t *testing.T, n, far *node.Node, u namesake) {
	t.Helper()
	var second *amqp.Connection
	eventually(t, "a second connection of "+u.principal+" is admitted", func() bool {
		var err error
		if second, err = u.dial(t, far, ""); err != nil {
			return false
		}
		if _, err = second.Channel(); err != nil { // the other node may still count a closed channel
			_ = second.Close()
		}
		return err == nil
	})
	if _, err := u.dial(t, far, ""); err == nil {
		t.Fatalf("%s has a third connection", u.principal)
	}
	if _, err := second.Channel(); err == nil {
		t.Fatalf("%s has a third channel", u.principal)
	}
	eventually(t, "the second connection has ended", func() bool {
		return len(getAs[[]struct{}](t, n, u.login(), "/api/channels")) == 1
	})
}

func TestASessionPolicyGivesEachUserOfANameItsOwnSession(t *testing.T) {
	t.Parallel()
	config := settings(t, 1)
	config.SessionsPerUserMax = 1
	n := start(t, config)
	ready(t, n)
	users := namesakesOf(t, n, "app", "management")
	adminCall(t, n, "PUT", "/api/policies/%2F/p",
		`{"pattern":".*","apply-to":"connections","definition":{"session":"client-id","session-user":"^app$"}}`, 201)
	for _, u := range users {
		options := &amqp10.ConnOptions{ContainerID: "client", SASLType: amqp10.SASLTypePlain(u.name, u.password)}
		c := must(amqp10.Dial(t.Context(), "amqp://"+address(n, "amqp"), options))(t)
		t.Cleanup(func() { _ = c.Close() })
		must(c.NewSession(t.Context(), nil))(t)
	}
	for _, u := range users {
		rows := getAs[[]api.Session](t, n, u.login(), "/api/sessions")
		if len(rows) != 1 || rows[0].Owner != u.owner() || rows[0].State != "attached" || rows[0].Epoch != 1 {
			t.Errorf("%s has the sessions %+v", u.principal, rows)
		}
		c, err := u.dial(t, n, "another")
		if err == nil {
			_, err = c.Channel() // the refusal of a named session follows the handshake
		}
		if err == nil {
			t.Errorf("%s has exceeded the limit of named sessions", u.principal)
		}
	}
}

func TestBadTokensDoNotLockOutALocalUser(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	users := namesakesOf(t, n, "app", "management")
	for range 150 { // more than a user's burst of failures
		talkAs(t, n, users[1].login()+"AAAA", []exchange{{"GET", "/api/whoami", "", 401, ""}})
	}
	talkAs(t, n, users[0].login(), []exchange{{"GET", "/api/whoami", "", 200, `"principal":"local:app"`}})
	l := getAs[[]api.AuditLine](t, n, "guest:guest", "/api/audit?count=1")[0]
	if l.Event != "login_refused" || l.Principal != audit.Anonymous {
		t.Errorf("a refused login has the line %+v", l)
	}
}

func TestAnImportOutlastsTheRulesThatAdmittedItsCaller(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	file := `{"global_parameters":[{"name":"oauth2","value":{"resource_server_id":"other",
		"signing_keys":{"default":{"kty":"MAC","value":"another key of the tests, with more than 32 bytes"}}}}],
		"queues":[{"vhost":"/","name":"q"}]}`
	talkAs(t, n, namesakesOf(t, n, "app", "administrator")[1].login(), []exchange{{"POST", "/api/definitions", file, 204, ""}})
}

func TestARelayedChangeIsAuditedUnderItsUsersPrincipal(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	for i, u := range namesakesOf(t, n, "app", "policymaker") {
		name := fmt.Sprint("p", i)
		policy := &amqp10.Message{Value: `{"pattern":"^none","definition":{"max-length":1}}`}
		if status, text := dial10(t, n, u.name, u.password, "/").api("PUT", "/api/policies/%2F/"+name, policy); status != 201 {
			t.Fatal(status, text)
		}
		l := getAs[[]api.AuditLine](t, n, "guest:guest", "/api/audit?count=1&changes=true")[0]
		if !strings.HasPrefix(l.Text, name+": ") || l.By != "app" || l.Principal != u.principal {
			t.Errorf("the change of %s has the line %+v", u.principal, l)
		}
	}
}

// overSocket sends a request to admin.sock without credentials.
func overSocket(t *testing.T, data, method, path, body string, want int) {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(data, datadir.SocketFile))
	}}
	answer := must(transport.RoundTrip(must(http.NewRequest(method, "http://localhost"+path, strings.NewReader(body)))(t)))(t)
	defer answer.Body.Close()
	if text := must(io.ReadAll(answer.Body))(t); answer.StatusCode != want {
		t.Fatalf("%s %s: %d %s", method, path, answer.StatusCode, text)
	}
}

func TestNoNameLendsABridgeAnothersRights(t *testing.T) {
	t.Parallel()
	config := settings(t, 1)
	n := start(t, config)
	ready(t, n)
	const shovel = `{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":"amqp://","dest-queue":"mine.to"}}`
	// await waits for a shovel's state, and fails at once if the shovel has other rights.
	await := func(name, want, wrong string) {
		t.Helper()
		eventually(t, name+" shows "+want, func() bool {
			_, text := ask(t, n, "/api/shovels/vhost/%2F/"+name)
			if strings.Contains(text, wrong) {
				t.Fatalf("shovel %s: %s", name, text)
			}
			return strings.Contains(text, want)
		})
	}
	names := []string{identity.NodeOwner, api.LocalCaller, "--external guest", "(unknown)"}
	for i, name := range names {
		allowed, forbidden := fmt.Sprint("allowed", i), fmt.Sprint("forbidden", i)
		users := namesakesOf(t, n, name, "policymaker")
		talkAs(t, n, users[1].login(), []exchange{
			{"PUT", "/api/parameters/shovel/%2F/" + allowed, fmt.Sprintf(shovel, "mine"), 403, "outlives a login"},
		})
		talkAs(t, n, users[0].login(), []exchange{
			{"PUT", "/api/parameters/shovel/%2F/" + allowed, fmt.Sprintf(shovel, "mine"), 201, ""},
			{"PUT", "/api/parameters/shovel/%2F/" + forbidden, fmt.Sprintf(shovel, "secret"), 201, ""},
		})
	}
	verify := func() {
		t.Helper()
		for i, name := range names {
			await(fmt.Sprint("allowed", i), `"running"`, "outlives a login")
			await(fmt.Sprint("forbidden", i), "refused for user '"+name+"'", `"running"`)
		}
	}
	verify()

	// An import keeps the owners, also if its caller is shown under the name of one of them.
	_, export := ask(t, n, "/api/definitions/%2F")
	for i := range names {
		adminCall(t, n, "DELETE", fmt.Sprint("/api/parameters/shovel/%2F/forbidden", i), "", 204)
	}
	overSocket(t, config.Data, "POST", "/api/definitions/%2F", export, 204)
	if _, again := ask(t, n, "/api/definitions/%2F"); again != export {
		t.Errorf("the export\n%s\nhas become\n%s", export, again)
	}
	verify()

	overSocket(t, config.Data, "POST", "/api/definitions", `{"vhosts":[{"name":"imported"}]}`, 204)
	overSocket(t, config.Data, "PUT", "/api/vhosts/made", "{}", 201)
	overSocket(t, config.Data, "POST", "/api/exchanges/%2F/amq.direct/route", "{}", 403)
	for _, p := range getAs[[]api.Permission](t, n, "guest:guest", "/api/permissions") {
		if p.Vhost != "/" {
			t.Errorf("a request of the socket has granted %+v", p)
		}
	}
}
