package nodetest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// WebClient returns an HTTP client that uses the simulated network if the test has one.
func WebClient() *http.Client {
	if host := simulated.Load(); host != nil {
		return &http.Client{Transport: &http.Transport{DialContext: host.DialContext, DisableKeepAlives: true}}
	}
	return http.DefaultClient
}

// Request sends a request to a node's admin port as USER:PASSWORD.
func Request(t *testing.T, n Node, who, method, path, body string) (status int, text string) {
	t.Helper()
	r, err := http.NewRequest(method, "http://"+Address(n, "http")+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	user, password, _ := strings.Cut(who, ":")
	r.SetBasicAuth(user, password)
	r.Header.Set("Content-Type", "application/json")
	answer, err := WebClient().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(b)
}

// Exchange is an HTTP request with the expected status, and a text that the response must contain.
// It is an alias of an unnamed struct, so that go vet allows unkeyed literals in other packages.
type Exchange = struct {
	Method, Path, Body string
	Status             int
	Says               string
}

// Talk sends requests in order as guest, and checks each response.
func Talk(t *testing.T, n Node, steps []Exchange) {
	t.Helper()
	TalkAs(t, n, "guest:guest", steps)
}

// TalkAs sends requests in order as USER:PASSWORD, and checks each response.
func TalkAs(t *testing.T, n Node, who string, steps []Exchange) {
	t.Helper()
	for _, s := range steps {
		if status, text := Request(t, n, who, s.Method, s.Path, s.Body); status != s.Status || !strings.Contains(text, s.Says) {
			t.Errorf("%s %s %s: %d %s\nwant %d with %s", s.Method, s.Path, s.Body, status, text, s.Status, s.Says)
		}
	}
}

// Ask gets a path of a node's admin port as guest.
func Ask(t *testing.T, n Node, path string) (status int, body string) {
	t.Helper()
	return Request(t, n, "guest:guest", http.MethodGet, path, "")
}

// Call sends a request as guest, and checks the response's status.
func Call(t *testing.T, n Node, method, path, body string, status int) {
	t.Helper()
	if got, text := Request(t, n, "guest:guest", method, path, body); got != status {
		t.Fatalf("%s %s: %d %s, want %d", method, path, got, text, status)
	}
}

// NewUser makes a user with the password "secret" and with permissions in vhost /.
func NewUser(t *testing.T, n Node, name, configure, write, read string) {
	t.Helper()
	Call(t, n, "PUT", "/api/users/"+name, `{"password":"secret","tags":""}`, 201)
	Permit(t, n, name, configure, write, read, 201)
}

// Permit sets what a user may do in vhost /.
func Permit(t *testing.T, n Node, name, configure, write, read string, status int) {
	t.Helper()
	body := fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, configure, write, read)
	Call(t, n, "PUT", "/api/permissions/%2F/"+name, body, status)
}

// VhostPath returns a vhost's path in the admin API.
func VhostPath(name string) string { return "/api/vhosts/" + url.PathEscape(name) }

// VhostOf is a vhost as the admin API shows it.
func VhostOf(t *testing.T, n Node, name string) (v api.Vhost) {
	t.Helper()
	if status, body := Ask(t, n, VhostPath(name)); status != 200 || json.Unmarshal([]byte(body), &v) != nil {
		t.Fatalf("vhost %q: %d %s", name, status, body)
	}
	return v
}

// URLPath escapes a connection's name for use in a URL path.
func URLPath(s string) string { return strings.ReplaceAll(s, " ", "%20") }
