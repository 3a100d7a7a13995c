package admin

import (
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// serveAs serves the request of an authenticated caller.
func serveAs(caller api.Whoami, next http.Handler, w http.ResponseWriter, r *http.Request) {
	if remote := caller.External.Remote(); remote != nil {
		who := *caller.External
		who.Grants = remote.Fresh() // the requests of one AMQP connection share an identity
		caller.External = &who
		w = &undecidedWriter{ResponseWriter: w, remote: who.Remote(), reads: r.Method == http.MethodGet}
	}
	next.ServeHTTP(w, by(r, caller))
}

// undecidedWriter responds with 503 and the cause if the authentication service has failed during a
// request. The handler took the failure for a denial, so its refusal or shortened list is wrong.
type undecidedWriter struct {
	http.ResponseWriter
	remote *auth.Remote
	reads  bool // the request changes nothing, so even a success may be replaced

	begun, replaced bool
}

func (w *undecidedWriter) WriteHeader(status int) {
	if w.begun {
		return
	}
	w.begun = true
	if err := w.remote.Failure(); err != nil && (w.reads || status >= http.StatusBadRequest) {
		w.replaced = true
		w.Header().Del("Content-Length")
		unavailable(w.ResponseWriter, err)
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *undecidedWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.replaced {
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap serves http.ResponseController.
func (w *undecidedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
