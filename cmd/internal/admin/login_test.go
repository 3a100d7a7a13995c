package admin

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (f *fake) BeginLogin(_ context.Context, caller api.Whoami, _ []byte) string {
	return "secret-of-" + caller.Name
}

func (f *fake) BeginPasswordLogin(ctx context.Context, caller api.Whoami, _ string) string {
	return f.BeginLogin(ctx, caller, nil)
}

func (f *fake) EndLogin(_ context.Context, secret string) []byte {
	f.ended = append(f.ended, secret)
	return nil
}

func (f *fake) LoggedIn(_ context.Context, secret string, _ net.Addr) (api.Whoami, bool) {
	user, ok := strings.CutPrefix(secret, "secret-of-")
	return api.Whoami{Name: user, Tags: []string{user}}, ok && !slices.Contains(f.ended, secret)
}
func (f *fake) nobody(net.Addr) (api.Whoami, bool) {
	return api.Whoami{Name: "anyone", Tags: []string{"monitoring"}}, f.open
}

// browser makes a request look like the web UI's: no password, and the cookie if there is one.
func browser(cookie string) func(*http.Request) {
	return func(r *http.Request) {
		r.Header.Del("Authorization")
		r.Header.Set("Understudy-Page", "1")
		if cookie != "" {
			r.Header.Set("Cookie", "understudy-other=x; understudy-c="+cookie)
		}
	}
}

func header(name, value string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set(name, value) }
}

func TestALoginIsACookieOfTheClusterThatOnlyTheServerReads(t *testing.T) {
	f := &fake{}
	w := f.call("POST", "/api/login", `{"username":"monitoring","password":"p"}`, browser(""))
	cookie := w.Header().Get("Set-Cookie")
	if w.Code != 200 || !strings.Contains(w.Body.String(), `{"name":"monitoring","tags":["monitoring"]`) ||
		cookie != "understudy-c=secret-of-monitoring; Max-Age=28800; HttpOnly; SameSite=Strict" {
		t.Fatalf("%d %s, cookie %q", w.Code, w.Body, cookie)
	}
	w = f.call("POST", "/api/login", `{"username":"monitoring","password":"p"}`, browser(""), func(r *http.Request) {
		r.TLS = &tls.ConnectionState{}
	})
	if cookie := w.Header().Get("Set-Cookie"); !strings.HasSuffix(cookie, "; Secure; SameSite=Strict") {
		t.Errorf("over TLS the cookie is %q", cookie)
	}
	if w := f.call("GET", "/api/nodes", "", browser("secret-of-monitoring")); w.Code != 200 {
		t.Errorf("with the cookie: %d %s", w.Code, w.Body)
	}
	if w := f.call("DELETE", "/api/login", "", browser("secret-of-monitoring")); w.Code != 204 ||
		!strings.Contains(w.Header().Get("Set-Cookie"), "understudy-c=; Max-Age=0") {
		t.Errorf("logout: %d %v", w.Code, w.Header())
	}
	if w := f.call("GET", "/api/nodes", "", browser("secret-of-monitoring")); w.Code != 401 {
		t.Errorf("after the logout: %d", w.Code)
	}
}

func TestTheWebPageAsksForPasswordsItself(t *testing.T) {
	f := &fake{}
	for name, c := range map[string]struct {
		method, path, body string
		edit               func(*http.Request)
		reason             string
	}{
		"no login":                        {"GET", "/api/whoami", "", browser(""), "Not logged in"},
		"a login that is over":            {"GET", "/api/whoami", "", browser("x"), "Not logged in"},
		"a login without a tag":           {"GET", "/api/whoami", "", browser("secret-of-nobody"), "Not management user"},
		"what the browser has remembered": {"GET", "/api/whoami", "", header("Understudy-Page", "1"), "Not logged in"},
		"a wrong password":                {"POST", "/api/login", `{"username":"guest","password":"x"}`, browser(""), "Login failed"},
		"a user without a tag": {"POST", "/api/login",
			`{"username":"plain","password":"p"}`, browser(""), "Not management user"},
	} {
		if w := f.call(c.method, c.path, c.body, c.edit); w.Code != 401 || w.Header().Get("WWW-Authenticate") != "" ||
			w.Header().Get("Set-Cookie") != "" || !strings.Contains(w.Body.String(), c.reason) {
			t.Errorf("%s: %d %v %s", name, w.Code, w.Header(), w.Body)
		}
	}
	f.open = true
	if w := f.call("GET", "/api/whoami", "", browser("")); w.Code != 200 || !strings.Contains(w.Body.String(), "anyone") {
		t.Errorf("where nobody needs a password: %d %s", w.Code, w.Body)
	}
	link := func(r *http.Request) {
		browser("secret-of-monitoring")(r)
		r.Header.Del("Understudy-Page")
	}
	if w := f.call("GET", "/api/definitions", "", link); w.Code == 401 {
		t.Errorf("a link of the page: %d %s", w.Code, w.Body)
	}
}

func TestWithACookieChangesAreJSONFromThePageItself(t *testing.T) {
	admin := browser("secret-of-administrator")
	for name, c := range map[string]struct {
		edit []func(*http.Request)
		want int
	}{
		"JSON":   {[]func(*http.Request){admin, header("Content-Type", "application/json; charset=utf-8")}, 204},
		"a form": {[]func(*http.Request){admin, header("Content-Type", "application/x-www-form-urlencoded")}, 415},
		"text":   {[]func(*http.Request){admin, header("Content-Type", "text/plain")}, 415},
		"another site": {
			[]func(*http.Request){admin, header("Content-Type", "application/json"), header("Sec-Fetch-Site", "cross-site")},
			403,
		},
		"a tool's password": {[]func(*http.Request){header("Content-Type", "text/plain"), header("Cookie", "understudy-c=x")}, 204},
	} {
		f := &fake{}
		if w := f.call("DELETE", "/api/cluster/members/2", "", c.edit...); w.Code != c.want || (c.want == 204) != (f.calls != nil) {
			t.Errorf("%s: %d %s, calls %v, want %d", name, w.Code, w.Body, f.calls, c.want)
		}
	}
}

func TestRabbitMQsFormsLogInOrLeadToThePage(t *testing.T) {
	f, form := &fake{}, header("Content-Type", "application/x-www-form-urlencoded")
	if w := f.call("POST", "/api/login", "username=monitoring&password=p", form); w.Code != 200 ||
		w.Body.String() != `"ok"` || w.Header().Get("Set-Cookie") == "" {
		t.Errorf("a form: %d %v %s", w.Code, w.Header(), w.Body)
	}
	for method, body := range map[string]string{"POST": "preferred_auth_mechanism=basic", "GET": ""} {
		if w := f.call(method, "/api/login", body, form); w.Code != 302 || w.Header().Get("Location") != "../" {
			t.Errorf("%s: %d %v", method, w.Code, w.Header())
		}
	}
}
