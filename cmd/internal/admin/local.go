package admin

import (
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Local wraps the handler of the admin port for the data directory's socket. A request without
// credentials is an administrator's; one with credentials is checked as a login over loopback.
func Local(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if r.Header.Get("Authorization") == "" {
			ctx = api.AsLocal(ctx)
		}
		r = r.WithContext(ctx)
		r.RemoteAddr = "127.0.0.1:0"
		next.ServeHTTP(w, r)
	})
}

// probedPaths are the routes that describe a node and its cluster, apart from the health checks.
var probedPaths = []string{
	"/health/live", "/api/cluster", "/api/overview", "/api/nodes", "/api/version", "/api/feature-flags", "/api/vhosts",
}

// Probes wraps the handler of the admin port for callers that have proven the peer secret. They can only
// read the health checks and probedPaths.
func Probes(next http.Handler) http.Handler {
	local := Local(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := r.URL.EscapedPath()
		isCheck := strings.HasPrefix(at, "/api/health/checks/") && !strings.Contains(r.URL.Path, "..")
		if r.Method != http.MethodGet || (!isCheck && !slices.Contains(probedPaths, at)) {
			fail(w, http.StatusNotFound, "not_found", "the peer port answers only checks")
			return
		}
		local.ServeHTTP(w, r)
	})
}
