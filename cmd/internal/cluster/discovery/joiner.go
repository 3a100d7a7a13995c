package discovery

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/replication/transport"
)

// joinRoutes are the routes of the admin API that a node needs to join a cluster.
var joinRoutes = []string{"GET /api/cluster", "POST /api/cluster/members", "GET /api/link/pair"}

// joinRequest is a request to one of joinRoutes. Its fields must stay.
type joinRequest struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Body   []byte `json:"body,omitempty"`
}

// Joiner sends the requests of a joining node as inquiries, to the peer port that each URL names. That port's protection
// replaces the login, so no header is sent.
type Joiner struct {
	Transport transport.Options // has the port's protection
}

var _ http.RoundTripper = Joiner{}

// RoundTrip implements http.RoundTripper.
func (j Joiner) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	x := joinRequest{Method: r.Method, Path: r.URL.Path}
	if r.Body != nil {
		defer r.Body.Close()
		if x.Body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	j.Transport.Listen = ""
	return Prober{Address: r.URL.Host, Transport: j.Transport}.inquire(r, question{Joiner: &x})
}

// AnswerJoiner lets routes serve an inquiry of a Joiner, and returns nil for any other. protected says whether the peer
// port admits only callers with the secret or a certificate.
func AnswerJoiner(ctx context.Context, text []byte, routes http.Handler, protected bool) []byte {
	var q question
	if json.Unmarshal(text, &q) != nil || q.Joiner == nil {
		return nil
	}
	var result probeResult
	x := q.Joiner
	switch r, err := http.NewRequestWithContext(ctx, x.Method, x.Path, bytes.NewReader(x.Body)); {
	case !protected: // the refusal is temporary, because another node may require the secret already
		result = probeResult{http.StatusServiceUnavailable, []byte(`{"reason":"its peer secret is optional: join at an admin URL"}`)}
	case err != nil || !slices.Contains(joinRoutes, x.Method+" "+x.Path):
		result = probeResult{http.StatusNotFound, []byte(`{"reason":"the URL of a peer port has no path"}`)}
	default:
		routes.ServeHTTP(&result, r)
	}
	text, _ = json.Marshal(result) // the type has nothing that can fail
	return text
}
