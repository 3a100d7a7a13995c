package identity

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The token user has the name of the local administrator.
func TestATokenUserGetsNothingOfALocalNamesake(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules())
	local := connect(t, n, "guest", "guest", amqp.Table{"x-session-id": "local-id", "connection_name": "local-connection"})
	local.fill(t, "q", 0, 1)
	receive(t, "a delivery", local.consume(t, "q"))
	token := ownToken("guest", everything+" rabbitmq.tag:management")
	c := connect(t, n, "", token, amqp.Table{"x-session-id": "token-id"})
	for path, count := range map[string]int{"/api/sessions": 1, "/api/connections": 1, "/api/channels": 1, "/api/queues/%2F/q/unacked": 0} {
		if _, text := bearer(n.Admin, token, "GET", path, ""); strings.Count(text, `"owner":"oauth2:own#guest"`) != count ||
			strings.Contains(text, "local-") {
			t.Errorf("%s: %s", path, text)
		}
	}
	if status, _ := bearer(n.Admin, token, "DELETE", "/api/sessions/%2F/local-id", ""); status != http.StatusNotFound {
		t.Errorf("closing the local user's session: %d", status)
	}
	if err := c.QueueBind("q", "#", "amq.rabbitmq.event", false, nil); err == nil || !strings.Contains(err.Error(), "monitoring tag") {
		t.Errorf("binding to the event exchange: %v", err)
	}
	bearer(n.Admin, token, "DELETE", "/api/connections/username/guest", "")
	c.closes(t, amqp.ConnectionForced, "Closed via management")
	check(t, local.Qos(1, 0, false))

	check(t, n.Put(t.Context(), "/api/users/app", `{"password_hash":"","tags":""}`))
	administrator := ownToken("app", "rabbitmq.tag:administrator")
	created, _ := bearer(n.Admin, administrator, "PUT", "/api/vhosts/made", "{}")
	imported, _ := bearer(n.Admin, administrator, "POST", "/api/definitions", `{"vhosts":[{"name":"imported"}]}`)
	if _, text := bearer(n.Admin, administrator, "GET", "/api/users/app/permissions", ""); created != 201 ||
		imported != 204 || strings.Contains(text, "vhost") {
		t.Errorf("after new vhosts (%d, %d) the local namesake has %s", created, imported, text)
	}

	check(t, n.Put(t.Context(), "/api/user-limits/app/max-connections", `{"value":1}`))
	connect(t, n, "", ownToken("app", everything), nil)
	if _, err := dialAs(n.AMQP, "/", "", ownToken("app", everything), nil); err == nil {
		t.Error("the connection limit of the name does not apply")
	}
}

func TestATokenUsersShovelHasOnlyTheRightsOfItsURIs(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules())
	connect(t, n, "guest", "guest", nil).fill(t, "from", 0, 2)
	check(t, errors.Join(n.Put(t.Context(), "/api/users/mover", `{"password":"secret","tags":""}`),
		n.Put(t.Context(), "/api/permissions/%2F/mover", `{"configure":".*","write":".*","read":".*"}`)))
	token := ownToken("guest", everything+" rabbitmq.tag:administrator")
	shovel := func(user *url.Userinfo, to string) string {
		return fmt.Sprintf(`{"src-uri":"amqp://%s@","src-queue":"from","dest-uri":"amqp://%[1]s@","dest-queue":%q}`, user, to)
	}
	plain := `{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"stolen"}`
	file := `{"queues":[{"vhost":"/","name":"stolen"}],"parameters":[{"vhost":"/","component":"shovel","name":"s","value":` + plain + `}]}`
	if status, text := bearer(n.Admin, token, "POST", "/api/definitions", file); status != http.StatusForbidden ||
		!strings.Contains(text, "outlives a login") {
		t.Errorf("the import of a shovel without users: %d %s", status, text)
	}
	for name, value := range map[string]string{
		"namesake": shovel(url.User("guest"), "stolen"),
		"owner":    shovel(url.User("--external guest"), "stolen"),
		"mover":    shovel(url.UserPassword("mover", "secret"), "to"),
	} {
		if status, text := bearer(n.Admin, token, "PUT", "/api/parameters/shovel/%2F/"+name,
			`{"value":`+value+`}`); status != http.StatusCreated {
			t.Fatalf("shovel %s: %d %s", name, status, text)
		}
	}
	holds(t, n, "to", 2, 0)
	awaitText(t, n, "/api/shovels/vhost/%2F/namesake", `"reason":"`)
	awaitText(t, n, "/api/shovels/vhost/%2F/owner", `"reason":"`)
	if _, err := n.Queue(t.Context(), "stolen"); err == nil {
		t.Error("a shovel has used the rights of the token or of its namesake")
	}
}

func TestScopesWithoutAKeyDependOnTheExchangesType(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules())
	c := connect(t, n, "", ownToken("app", "rabbitmq.configure:*/* rabbitmq.write:*/* rabbitmq.read:*/*"), nil)
	for _, x := range []struct {
		kind string
		code int
	}{{"", amqp.NotFound}, {"direct", 0}, {"topic", amqp.AccessRefused}, {"fanout", 0}, {"", amqp.NotFound}} {
		ch := must(c.conn.Channel())
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		check(t, ch.ExchangeDelete("x", false, false))
		if x.kind != "" {
			// no-wait, so the publish is pipelined after the declaration
			check(t, ch.ExchangeDeclare("x", x.kind, false, false, false, true, nil))
		}
		_ = ch.Publish("x", "key", false, false, amqp.Publishing{})
		code := 0
		if ch.Qos(0, 0, false) != nil {
			code = receive(t, "the channel's close", closed).Code
		}
		if code != x.code {
			t.Errorf("a publish to an exchange of type %q: %d, want %d", x.kind, code, x.code)
		}
	}
}
