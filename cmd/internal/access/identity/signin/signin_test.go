package signin

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/replay"
)

// These tests use providers that misbehave. interop/product/page uses real ones.

const (
	page  = "https://mq.test/a/"
	token = "eyJhbGciOiJSUzI1NiJ9.e30.c2ln"
)

// start returns a Flow for a provider with an authorization endpoint and a handler for its tokens.
func start(t *testing.T, authorization, client string, tokens http.HandlerFunc) *Flow {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/token" {
			tokens(w, r)
			return
		}
		fmt.Fprintf(w, `{"authorization_endpoint":%q,"token_endpoint":"http://%s/token","end_session_endpoint":"%[1]s/out"}`, authorization, r.Host)
	}))
	t.Cleanup(provider.Close)
	oauth := identity.New(identity.Options{Host: identity.Host{Logger: slog.New(slog.DiscardHandler)}}).OAuth()
	rules := fmt.Appendf(nil, `{"resource_server_id":"mq","issuer":%q,"sign_in":{"client_id":"ui"%s}}`, provider.URL, client)
	if err := oauth.Check(rules); err != nil {
		t.Fatal(err)
	}
	oauth.Configure(rules)
	return New(oauth)
}

// begin returns the query of the provider's URL, the cookie, and the query of its redirect.
func begin(t *testing.T, f *Flow) (sent url.Values, cookie string, back url.Values) {
	t.Helper()
	to, cookie, err := f.Begin(t.Context(), "mq", page+"#/queues")
	u, _ := url.Parse(to)
	if err != nil || strings.Contains(to, "hunter2") {
		t.Fatal(to, err)
	}
	return u.Query(), cookie, url.Values{"state": {u.Query().Get("state")}, "code": {"c"}}
}

func TestACodeIsSentOnceWithTheClientsSettings(t *testing.T) {
	for method, want := range map[string]string{
		identity.SecretInHeader: "header hunter2, body ",
		identity.SecretInBody:   "header , body hunter2",
	} {
		requests := make(chan string, 2)
		f := start(t, "https://sso.test/in", `,"client_secret":"hunter2","token_endpoint_auth_method":"`+method+`","end_session":false,
			"authorization_endpoint_params":{"audience":"a"},"token_endpoint_params":{"resource":"b"}`, func(w http.ResponseWriter, r *http.Request) {
			_, secret, _ := r.BasicAuth()
			requests <- fmt.Sprintf("header %s, body %s; %s %s",
				secret, r.FormValue("client_secret"), r.FormValue("resource"), r.FormValue("redirect_uri"))
			w.WriteHeader(http.StatusUnauthorized)
		})
		sent, cookie, back := begin(t, f)
		if sent.Get("audience") != "a" || sent.Get("scope") != "openid profile" || sent.Get("code_challenge") == "" {
			t.Errorf("%v", sent)
		}
		r, err := f.Finish(t.Context(), cookie, back, nil)
		if got := <-requests; !errors.Is(err, ErrDenied) || r.Place != "#/queues" || !r.HTTPS ||
			got != want+"; b "+page+CallbackPath || len(requests) > 0 {
			t.Errorf("%s: %+v, %v after %q", method, r, err, got)
		}
		if to := f.LogoutURL(t.Context(), encode(grant{Server: "mq", Page: page})); to != "" {
			t.Errorf("without end_session, a logout leads to %s", to)
		}
	}
}

func TestAProvidersBadAnswerIsClassifiedAndNotRepeated(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   error
	}{
		{400, `{"error":"invalid_grant","error_description":"hunter2"}`, ErrDenied},
		{400, `{"error":"the secret hunter2 is wrong"}`, ErrDenied},
		{200, `{"error":"invalid_grant"}`, ErrDenied},
		{502, `hunter2`, ErrUnavailable},
		{429, ``, ErrUnavailable},
		{200, `{"refresh_token":"hunter2"}`, ErrUnavailable},
		{200, `{"access_token":"` + strings.Repeat("hunter2", 200_000) + `"}`, ErrUnavailable},
		{200, `{"access_token":"opaque hunter2"}`, ErrRefused},
	} {
		f := start(t, "https://sso.test/in", "", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		_, cookie, back := begin(t, f)
		_, finished := f.Finish(t.Context(), cookie, back, nil)
		_, _, renewed := f.Renew(t.Context(), encode(grant{"mq", page, "hunter2"}))
		if !errors.Is(finished, c.want) || errors.As(renewed, new(api.Unavailable)) != (c.want == ErrUnavailable) || renewed == nil ||
			strings.Contains(fmt.Sprint(finished, renewed), "hunter2") {
			t.Errorf("%d %.60s: %.200v; %.200v", c.status, c.body, finished, renewed)
		}
	}
}

func TestTheBrowserIsSentOnlyToHTTPS(t *testing.T) {
	for _, endpoint := range []string{"javascript:alert(1)//", "http://sso.test/in", ""} {
		f := start(t, endpoint, "", nil)
		to, _, err := f.Begin(t.Context(), "mq", page)
		if out := f.LogoutURL(t.Context(), encode(grant{Server: "mq", Page: page})); !errors.Is(err, ErrRefused) || out != "" {
			t.Errorf("%q: %q, %v, %q", endpoint, to, err, out)
		}
	}
}

func TestFewSignInsWaitForAProvider(t *testing.T) {
	waiting, release := make(chan struct{}, 2), make(chan struct{})
	f := start(t, "https://sso.test/in", "", func(w http.ResponseWriter, _ *http.Request) {
		waiting <- struct{}{}
		<-release
		fmt.Fprintf(w, `{"access_token":%q}`, token)
	})
	_, cookie, back := begin(t, f)
	for range requestsMax - 1 {
		f.slots <- struct{}{}
	}
	var all sync.WaitGroup
	all.Go(func() { _, _ = f.Finish(t.Context(), cookie, back, nil) })
	<-waiting
	if _, err := f.Finish(t.Context(), cookie, back, nil); !errors.Is(err, ErrUnavailable) {
		t.Errorf("one more: %v", err)
	}
	close(release)
	all.Wait()
	if r, err := f.Finish(t.Context(), cookie, back, nil); err != nil || r.Token != token || f.Renewable(r.Grant) {
		t.Errorf("afterwards, without a refresh token: %+v, %v", r, err)
	}
}

func TestWrongSettingsAreRefused(t *testing.T) {
	for settings, want := range map[string]string{
		`{}`: "client_id is missing", `{"client_id":"a","secret":"b"}`: `"secret" is not supported`,
		`[{"client_id":"a"},{"client_id":"b","resource_server_id":"mq"}]`:       "two clients",
		`{"client_id":"a","resource_server_id":"b"}`:                            "no resource server",
		`{"client_id":"a","token_endpoint_auth_method":"none"}`:                 "token_endpoint_auth_method",
		`{"client_id":"a","authorization_endpoint_params":{"state":"fixed"}}`:   "sets the parameter state itself",
		`{"client_id":"a"},"issuer":"","jwks_uri":"https://sso.test/jwks.json"`: "endpoints are unknown",
	} {
		err := identity.CheckOAuth([]byte(`{"resource_server_id":"mq","issuer":"https://sso.test","sign_in":` + settings + `}`))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}

// inMemory is a provider's transport that needs no network, so that time can be simulated.
type inMemory http.HandlerFunc

func (handle inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	handle(w, r)
	return w.Result(), nil
}

func TestMadeUpCodesReachTheProviderAtALimitedRate(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		oauth := identity.New(identity.Options{}).OAuth()
		oauth.Configure([]byte(`{"resource_server_id":"mq","jwks_uri":"https://sso.test/keys","sign_in":{"client_id":"ui"},
			"authorization_endpoint":"https://sso.test/in","token_endpoint":"https://sso.test/token"}`))
		_, web, err := oauth.Discover(t.Context(), "mq")
		if err != nil {
			t.Fatal(err)
		}
		refused := 0
		web.Transport = inMemory(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("code") == "issued" {
				fmt.Fprintf(w, `{"access_token":%q}`, token)
				return
			}
			refused++
			w.WriteHeader(http.StatusBadRequest)
		})
		f := New(oauth)
		_, cookie, back := begin(t, f)
		finish := func(host int, code string) error {
			back.Set("code", code)
			_, err := f.Finish(t.Context(), cookie, back, &net.TCPAddr{IP: net.IPv4(192, 0, 2, byte(host))})
			return err
		}
		for range 2 * nodeFailuresMax {
			_ = finish(1, "made up")
			if err := finish(2, "issued"); err != nil {
				t.Fatalf("another address: %v", err)
			}
		}
		if refused != addressFailuresMax {
			t.Errorf("one address has caused %d requests", refused)
		}
		for host := range 2 * nodeFailuresMax {
			_ = finish(host, "made up")
		}
		if refused != nodeFailuresMax {
			t.Errorf("all addresses have caused %d requests", refused)
		}
		time.Sleep(time.Second)
		if err := finish(1, "issued"); err != nil {
			t.Errorf("a second later: %v", err)
		}
	})
}
