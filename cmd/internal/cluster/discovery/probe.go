package discovery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/understudy-mq/understudy/replication/transport"
)

// A probe is a GET request to a node's admin API that travels as an inquiry. With it, "rabbitmqctl -n"
// checks another node, for which it has only the host name and the cookie.

// probeResult is the answer to a probe. Its fields must stay. It is an http.ResponseWriter.
type probeResult struct {
	Status int    `json:"status"`
	Body   []byte `json:"body"`
}

func (p *probeResult) Header() http.Header    { return http.Header{} }
func (p *probeResult) WriteHeader(status int) { p.Status = status }

func (p *probeResult) Write(b []byte) (int, error) {
	p.Status = cmp.Or(p.Status, http.StatusOK)
	p.Body = append(p.Body, b...)
	return len(b), nil
}

// answerProbe serves a probe, or returns nil if the port does not require a secret.
func (s *Service) answerProbe(ctx context.Context, target string) []byte {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil || s.probed == nil || s.exposed || s.transport.Guard == nil {
		return nil
	}
	var result probeResult
	s.probed.ServeHTTP(&result, r)
	text, _ := json.Marshal(result) // the type has nothing that can fail
	return text
}

// Prober sends requests as probes.
type Prober struct {
	Address   string            // of the node's peer port
	Transport transport.Options // has the port's protection
}

var _ http.RoundTripper = Prober{}

// RoundTrip sends a GET request, and refuses any other.
func (p Prober) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet {
		return nil, errors.New("another node can only be checked")
	}
	return p.inquire(r, question{Probe: r.URL.RequestURI()})
}

// inquire sends a question that stands for a request, and returns the response.
func (p Prober) inquire(r *http.Request, q question) (*http.Response, error) {
	p.Transport.Logger = slog.New(slog.DiscardHandler)
	dialler, err := transport.Start(p.Transport)
	if err != nil {
		return nil, err
	}
	defer dialler.Close()
	text, _ := json.Marshal(q) // the type has nothing that can fail
	if text, err = dialler.Inquire(r.Context(), p.Address, text); err != nil {
		return nil, err
	}
	var result probeResult
	if json.Unmarshal(text, &result) != nil || result.Status == 0 {
		return nil, errors.New("the node's answer to the check is malformed")
	}
	body := io.NopCloser(bytes.NewReader(result.Body))
	return &http.Response{StatusCode: result.Status, Status: http.StatusText(result.Status), Body: body, ContentLength: -1, Request: r}, nil
}
