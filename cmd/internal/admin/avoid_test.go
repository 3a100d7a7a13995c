package admin

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// slowNode is a node that new clients should avoid.
type slowNode struct {
	*fake
	serves bool
}

func (n slowNode) Service() api.Status {
	return api.Status{Ready: n.serves, Active: n.serves, Avoid: "the disk is slow"}
}

func TestOnlyTheChecksOfLoadBalancersFailOnASlowNode(t *testing.T) {
	h := (&fake{}).handler()
	for _, c := range []struct {
		path             string
		serving, unready int
	}{
		{"/health/ready", 503, 503},
		{"/health/active", 503, 503},
		{"/health/active?slow=404", 404, 503},
		{"/health/ready?slow=200", 200, 503},
		{"/health/ready?slow=yes", 400, 400},
		{"/health/live", 200, 200},
		{"/api/health/checks/is-in-service", 200, 503},
		{"/api/health/checks/metadata-store/initialized", 200, 503},
		{"/api/aliveness-test/%2F", 200, 503},
	} {
		for serves, want := range map[bool]int{true: c.serving, false: c.unready} {
			h.o.Health = slowNode{&fake{}, serves}
			r := httptest.NewRequest(http.MethodGet, "http://localhost"+c.path, nil)
			r.SetBasicAuth("administrator", "p")
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s on a node that serves (%v): %d %s, want %d", c.path, serves, w.Code, w.Body, want)
			}
		}
	}
}
