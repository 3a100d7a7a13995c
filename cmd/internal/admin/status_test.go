package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// standingBy is a node that is ready and serves no clients.
type standingBy struct{ *fake }

func (standingBy) Service() api.Status { return api.Status{Ready: true, Reason: "it is a standby"} }

func TestServiceChecksFailOnAReadyNodeThatServesNoClients(t *testing.T) {
	h := (&fake{}).handler()
	h.o.Health = standingBy{}
	for path, want := range map[string]int{
		"/health/live": 200, "/health/ready": 200, "/api/health/checks/metadata-store/initialized": 200,
		"/health/active": 503, "/api/health/checks/is-in-service": 503, "/api/health/checks/ready-to-serve-clients": 503,
		"/api/health/checks/virtual-hosts": 503, "/api/healthchecks/node": 503, "/api/aliveness-test/%2F": 503,
	} {
		r := httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil)
		w := httptest.NewRecorder()
		r.SetBasicAuth("administrator", "p")
		h.ServeHTTP(w, r)
		if w.Code != want || (want == 503 && !strings.Contains(w.Body.String(), "it is a standby")) {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
}

func TestOnlyMonitorsSeeTheTextsOfProblems(t *testing.T) {
	as := func(user string) func(*http.Request) { return func(r *http.Request) { r.SetBasicAuth(user, "p") } }
	for _, c := range []struct {
		path   string
		edit   func(*http.Request)
		has    string
		secret bool
	}{
		{"/api/status", func(*http.Request) {}, `"id":"panic"`, true},
		{"/api/status", as("management"), `"verdict":"critical"`, false},
		{"/health/cluster", func(r *http.Request) { r.Header.Del("Authorization") }, "critical (panic)", false},
	} {
		if body := (&fake{}).call("GET", c.path, "", c.edit).Body.String(); !strings.Contains(body, c.has) ||
			strings.Contains(body, "a secret") != c.secret {
			t.Errorf("%s: %s", c.path, body)
		}
	}
}
