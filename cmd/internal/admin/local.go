package admin

import (
	"net/http"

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
