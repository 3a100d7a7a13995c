package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestThePeerPortServesOnlyChecks(t *testing.T) {
	for request, want := range map[string]bool{
		"GET /api/health/checks/alarms": true, "GET /api/cluster": true, "POST /api/cluster": false, "GET /api/users": false,
		"GET /api/definitions": false, "GET /debug/pprof/heap": false, "GET /api/health/checks/%2e%2e/../users": false,
	} {
		served := false
		method, target, _ := strings.Cut(request, " ")
		probes := Probes(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true }))
		probes.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, target, nil))
		if served != want {
			t.Errorf("%s is served: %v", request, served)
		}
	}
}
