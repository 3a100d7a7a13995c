package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// relayedBytesMax bounds the body of a response that Relay returns.
const relayedBytesMax = 16 << 20

type relayedKey struct{}

// Relayed is a request of a caller who has logged in over another protocol.
type Relayed struct {
	Caller       api.Whoami
	Peer         net.Addr
	Method, Path string
	Body         []byte
}

// Relay passes a request for a path under /api/ to the handler of the admin port, and returns the
// response. The caller needs the same tags and permissions as over HTTP.
func Relay(ctx context.Context, handler http.Handler, x Relayed) (status int, body []byte) {
	w := &recorder{header: http.Header{}}
	r, err := http.NewRequestWithContext(context.WithValue(ctx, relayedKey{}, x.Caller), x.Method, x.Path, bytes.NewReader(x.Body))
	_, overTCP := x.Peer.(*net.TCPAddr)
	switch {
	case !overTCP: // an in-process bridge: its messages would act with its owner's rights
		fail(w, http.StatusForbidden, "not_authorized", "shovels and federation links may not use the admin API")
	case x.Method == "":
		fail(w, http.StatusBadRequest, "bad_request", "a request needs a subject, such as GET")
	case err != nil:
		fail(w, http.StatusBadRequest, "bad_request", oneLine(err))
	case !strings.HasPrefix(r.URL.EscapedPath(), "/api/"):
		notFound(w, r)
	default:
		r.RemoteAddr = x.Peer.String()
		r.Host = "localhost"
		r.Header.Set("Content-Type", typeJSON)
		handler.ServeHTTP(w, r)
	}
	if w.err != nil {
		err, w = w.err, &recorder{header: http.Header{}}
		if errors.Is(err, errTooLong) {
			fail(w, http.StatusInsufficientStorage, "too_large", err.Error())
		} else {
			unavailable(w, err)
		}
	}
	w.WriteHeader(http.StatusOK)
	if x.Method == http.MethodHead {
		return w.status, nil
	}
	return w.status, w.body
}

var errTooLong = fmt.Errorf("the response exceeds %d MiB: ask for pages (?page=1), or use HTTP", relayedBytesMax>>20)

// recorder keeps a response in memory.
type recorder struct {
	header http.Header
	status int
	body   []byte
	err    error // why the body is incomplete
}

func (w *recorder) Header() http.Header { return w.header }

func (w *recorder) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

func (w *recorder) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.err == nil && len(w.body)+len(b) > relayedBytesMax {
		w.err = errTooLong
	}
	if w.err != nil {
		return 0, w.err
	}
	w.body = append(w.body, b...)
	return len(b), nil
}

// Flush implements http.Flusher, for handlers that report progress.
func (w *recorder) Flush() {}
