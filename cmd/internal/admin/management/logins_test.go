package management_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/session/auth"
)

// page calls a node as the web page does, with the cookie that it was given last.
type page struct{ cookie string }

func (p *page) call(t *testing.T, n *node.Node, method, path, body string) (status int, text string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address(n, "http")+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Understudy-Page", "1")
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Cookie", p.cookie)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if cookies := answer.Cookies(); len(cookies) > 0 {
		p.cookie = cookies[0].Name + "=" + cookies[0].Value
	}
	b, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(b)
}

func (p *page) login(t *testing.T, n *node.Node, user, password string) {
	t.Helper()
	if status, text := p.call(t, n, "POST", "/api/login", `{"username":"`+user+`","password":"`+password+`"}`); status != 200 {
		t.Fatalf("login of %s: %d %s", user, status, text)
	}
}

// in reports whether a node accepts the page's login cookie.
func (p *page) in(t *testing.T, n *node.Node) bool {
	t.Helper()
	status, text := p.call(t, n, "GET", "/api/whoami", "")
	if status != 200 && status != 401 {
		t.Fatalf("whoami: %d %s", status, text)
	}
	return status == 200
}

func TestEveryNodeTakesALoginAndOneThatStartsAgainToo(t *testing.T) {
	var nodes []*node.Node
	together := nodetest.Together(t, 3)
	for _, c := range together {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	var p, other page
	p.login(t, nodes[0], "guest", "guest")
	other.login(t, nodes[1], "guest", "guest")
	stop(t, nodes[0])
	for _, n := range nodes[1:] {
		if !p.in(t, n) {
			t.Error("a login is gone with the node that gave it")
		}
	}
	again := start(t, together[0])
	ready(t, again)
	if !p.in(t, again) {
		t.Error("a node that was started again does not take a login from before")
	}
	if status, _ := p.call(t, again, "DELETE", "/api/login", ""); status != 204 {
		t.Errorf("logout: %d", status)
	}
	for _, n := range []*node.Node{nodes[1], nodes[2], again} {
		if p.in(t, n) || !other.in(t, n) {
			t.Error("a logout ends one login, on all nodes")
		}
	}
}

func TestALoginEndsWithThePasswordAndTheTagsThatItBeganWith(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	original := `{"password_hash":"` + auth.HashPassword("secret") + `","tags":"monitoring"}`
	for name, change := range map[string]exchange{
		"password": {"PUT", "/api/users/u", `{"password":"other","tags":"monitoring"}`, 204, ""},
		"tag":      {"PUT", "/api/users/u", `{"tags":"management"}`, 204, ""},
		"user":     {"DELETE", "/api/users/u", "", 204, ""},
	} {
		adminCall(t, n, "PUT", "/api/users/u", original, http.StatusCreated)
		var p page
		p.login(t, n, "u", "secret")
		adminCall(t, n, "PUT", "/api/user-limits/u/max-channels", `{"value":5}`, 204)
		adminCall(t, n, "PUT", "/api/users/u", original, 204)
		if !p.in(t, n) {
			t.Error("a limit, or a request that changes nothing, ends a login")
		}
		unused := page{}
		unused.login(t, n, "u", "secret")
		talk(t, n, []exchange{change})
		if p.in(t, n) {
			t.Errorf("a login outlives its %s", name)
		}
		adminCall(t, n, "POST", "/api/definitions", `{"users":[{"name":"u",`+original[1:]+`]}`, 204)
		if p.in(t, n) || unused.in(t, n) {
			t.Errorf("a login returns with its %s", name)
		}
		p.login(t, n, "u", "secret")
		if !p.in(t, n) {
			t.Errorf("no new login after the return of the %s", name)
		}
		adminCall(t, n, "DELETE", "/api/users/u", "", 204)
	}
}

func TestTheLastAdministratorCannotBeLockedOut(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const refusal, demotion = "no administrator who can log in", `{"users":[{"name":"new","password":"p"},{"name":"guest","tags":""}]}`
	const succession = `{"users":[{"name":"guest","tags":""},{"name":"heir","password":"p","tags":"administrator"}]}`
	talk(t, n, []exchange{
		{"PUT", "/api/users/locked", `{"password_hash":"","tags":"administrator"}`, 201, ""},
		{"PUT", "/api/users/guest", `{"tags":"monitoring"}`, 409, refusal},
		{"PUT", "/api/users/guest", `{"password":"guest"}`, 409, refusal},
		{"PUT", "/api/users/guest", `{"password_hash":"","tags":"administrator"}`, 409, refusal},
		{"DELETE", "/api/users/guest", "", 409, refusal},
		{"POST", "/api/definitions?dry-run=true", demotion, 409, refusal},
		{"POST", "/api/definitions", demotion, 409, refusal},
		{"GET", "/api/users/new", "", 404, ""},
		{"PUT", "/api/users/second", `{"password":"p","tags":"administrator"}`, 201, ""},
		{"POST", "/api/users/bulk-delete", `{"users":["guest","second"]}`, 409, refusal},
		{"DELETE", "/api/users/second", "", 204, ""},
		{"POST", "/api/definitions?dry-run=true", succession, 200, `"name":"guest","ends_logins":true`},
		{"POST", "/api/definitions", succession, 204, ""},
	})
	new(page).login(t, n, "heir", "p")
}

func TestTheAPISaysInWordsWhatIsWrongWithAValue(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const queue, publish = "/api/queues/%2F/q", "/api/exchanges/%2F/amq.default/publish"
	with := func(properties string) string {
		return `{"routing_key":"q","payload":"","payload_encoding":"string","properties":{` + properties + `}}`
	}
	talk(t, n, []exchange{
		{"PUT", queue, `{"arguments":{"x-max-length":-1}}`, 400, `in vhost '/': the value must not be negative"`},
		{"PUT", queue, `{"arguments":{"x-expires":0}}`, 400, "the value must not be 0"},
		{"PUT", queue, `{"arguments":{"x-dead-letter-routing-key":"k"}}`, 400, "the value needs x-dead-letter-exchange"},
		{"PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-length":-1}}`, 400, "max-length"},
		{"POST", publish, with(`"expiration":"soon"`), 400, "expiration 'soon': the value must be a whole number"},
		{"POST", publish, with(`"priority":300`), 400, "priority is 300, and must be from 0 to 255"},
	})
}

func TestAGuestWhomEverybodyMayBeIsAProblemAlsoWhenAlone(t *testing.T) {
	for loopback, want := range map[string]bool{"guest": false, config.NoLoopbackUsers: true} {
		c := settings(t, 1)
		c.Loopback = loopback
		n := start(t, c)
		ready(t, n)
		told := slices.ContainsFunc(n.Management().Health.Status(t.Context()).Problems, func(p api.Problem) bool {
			return p.ID == api.ProblemGuest
		})
		if told != want {
			t.Errorf("--loopback-users %s: told is %v", loopback, told)
		}
	}
}
