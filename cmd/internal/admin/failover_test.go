package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// absentStandby simulates a standby that never catches up.
type absentStandby struct{ Failover }

func (absentStandby) AwaitStandby(context.Context) error { return context.DeadlineExceeded }

func TestAChangeThatTheStandbyLacksIsNoSuccess(t *testing.T) {
	h := &Handler{o: Options{Failover: absentStandby{}, Cluster: &fake{}}}
	for _, c := range []struct {
		method, path string
		status, want int // 0 is a body without a status
	}{
		{"PUT", "/api/users/u", 201, 503},
		{"POST", "/api/queues/v/q/get", 0, 503},
		{"PUT", "/api/users/u", 400, 400},
		{"GET", "/api/users/u", 200, 200},
		{"POST", "/api/link/failover/disable", 200, 200},
	} {
		w := httptest.NewRecorder()
		h.replicated(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.status != 0 {
				w.WriteHeader(c.status)
			}
			_, _ = w.Write([]byte("content"))
		})).ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
		if w.Code != c.want || strings.Contains(w.Body.String(), "content") != (c.want != 503) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}
