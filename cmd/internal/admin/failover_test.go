package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// absentStandby simulates a standby that never catches up.
type absentStandby struct{ Failover }

func (absentStandby) AwaitStandby(context.Context) error { return context.DeadlineExceeded }
func (absentStandby) StandbyReports() bool               { return false }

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

// The list is exact, so that a new route does not escape the audit log's guarantee by its prefix alone.
func TestOnlyRepairsAndReadsSucceedWithoutTheStandby(t *testing.T) {
	want := []string{
		"DELETE /api/cluster/members/{id}",
		"DELETE /api/cluster/members/{id}/drain",
		"DELETE /api/cluster/moves/{id}",
		"DELETE /api/link/readers/{name}",
		"DELETE /api/link/switchover",
		"POST /api/auth/explain",
		"POST /api/auth/hash_password/{password}",
		"POST /api/backup/download",
		"POST /api/backup/download/receipt",
		"POST /api/cluster/members",
		"POST /api/cluster/members/{id}/drain",
		"POST /api/cluster/members/{id}/promote",
		"POST /api/cluster/moves",
		"POST /api/cluster/settings/reload",
		"POST /api/cluster/transfer-leader",
		"POST /api/link/drill",
		"POST /api/link/failover/claim",
		"POST /api/link/failover/disable",
		"POST /api/link/failover/enable",
		"POST /api/link/failover/pause",
		"POST /api/link/failover/reset",
		"POST /api/link/failover/resume",
		"POST /api/link/invitations",
		"POST /api/link/promote",
		"POST /api/link/publishes",
		"POST /api/link/rejoin",
		"POST /api/link/standby/unpair",
		"POST /api/link/switchover",
		"POST /api/node/stop",
		"PUT /api/cluster/balance",
		"PUT /api/cluster/log-level",
		"PUT /api/node/alarm-limits",
	}
	h := (&fake{}).handler()
	h.o.Failover = absentStandby{}
	succeed := h.replicated(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	var got []string
	for _, x := range h.securedRoutes() {
		w := httptest.NewRecorder()
		succeed.ServeHTTP(w, httptest.NewRequest(x.method, x.path, nil))
		if x.method != http.MethodGet && w.Code != http.StatusServiceUnavailable {
			got = append(got, x.method+" "+x.path)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("these routes succeed without the standby:\n%s", strings.Join(got, "\n"))
	}
}
