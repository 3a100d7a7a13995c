package node

import (
	"encoding/json"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/panics"
)

// contained returns a handler that answers 500 when next panics. If the response has begun, the
// connection is aborted, so that the caller cannot mistake a part for the whole.
func (n *Node) contained(scope panics.Scope, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tracked := &response{ResponseWriter: w}
		defer func() {
			value := recover()
			if value == nil {
				return
			}
			if value != http.ErrAbortHandler {
				_ = panics.Report(n.log.With("method", r.Method, "remote", r.RemoteAddr), scope, value)
			}
			if tracked.begun || value == http.ErrAbortHandler {
				panic(http.ErrAbortHandler)
			}
			clear(w.Header())
			w.Header().Set("Content-Type", contentTypeJSON)
			w.WriteHeader(http.StatusInternalServerError)
			_ = json.NewEncoder(w).Encode(api.Error{
				Error:  "internal_server_error",
				Reason: "the request ended in a panic: see the node's log",
			})
		}()
		next.ServeHTTP(tracked, r)
	})
}

// response records whether a handler has written anything.
type response struct {
	http.ResponseWriter
	begun bool
}

func (r *response) WriteHeader(status int) {
	r.begun = true
	r.ResponseWriter.WriteHeader(status)
}

func (r *response) Write(b []byte) (int, error) {
	r.begun = true
	return r.ResponseWriter.Write(b)
}

// Unwrap serves http.ResponseController.
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }
