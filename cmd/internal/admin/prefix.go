package admin

import (
	"net/http"
	"net/url"
	"strings"
)

// Below serves next below a path prefix such as /rabbitmq, and redirects browsers there. Requests
// without the prefix are served too, so that health checks, commands and joining nodes need not
// know it.
func Below(prefix string, next http.Handler) http.Handler {
	if prefix == "" {
		return next
	}
	stripped := http.StripPrefix(prefix, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.EscapedPath(); {
		case path == "/", path == prefix:
			page := url.URL{Path: prefix + "/", RawQuery: r.URL.RawQuery}
			http.Redirect(w, r, page.String(), http.StatusFound) // browsers would remember a permanent redirect
		case strings.HasPrefix(path, prefix+"/"):
			stripped.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
