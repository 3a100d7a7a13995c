package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// answerBytesMax bounds a response that is not a file, such as a page of a listing.
const answerBytesMax = 64 << 20

// stallGuard is an http.RoundTripper that ends a request which has moved no byte for a time. The S3
// client bounds only the dial and the wait for headers. It retries a request whose RoundTrip fails,
// and download resumes a file whose body fails.
type stallGuard struct {
	next    http.RoundTripper
	timeout time.Duration
	log     *slog.Logger
}

// RoundTrip implements http.RoundTripper.
func (g stallGuard) RoundTrip(r *http.Request) (*http.Response, error) {
	t := g.watch(r)
	r = r.WithContext(t.ctx)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = requestBody{r.Body, t}
		r.GetBody = nil
	}
	response, err := g.next.RoundTrip(r)
	if err != nil {
		defer t.end()
		return nil, t.explain(err)
	}
	t.timer.Stop()
	body := responseBody{response.Body, t}
	if r.Method == http.MethodGet && r.URL.RawQuery == "" && response.StatusCode < http.StatusMultipleChoices {
		response.Body = body
		return response, nil
	}
	// Any other response is read here, so that a stall in it fails the request and is retried.
	defer body.Close()
	all, err := io.ReadAll(http.MaxBytesReader(nil, body, answerBytesMax))
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(all))
	return response, nil
}

// transfer is a request with its stall timer.
type transfer struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

var errStalled = errors.New("the S3 store has stalled")

func (g stallGuard) watch(r *http.Request) *transfer {
	t := &transfer{timeout: g.timeout}
	t.ctx, t.cancel = context.WithCancelCause(r.Context())
	t.timer = time.AfterFunc(g.timeout, func() {
		defer panics.Recover(g.log, panics.Task, nil)
		if t.ctx.Err() == nil {
			g.log.Warn("an S3 transfer has stalled and is aborted for a retry",
				"method", r.Method, "path", r.URL.Path, "timeout", g.timeout)
			t.cancel(fmt.Errorf("%w: no byte moved for %v (--s3-stall-timeout)", errStalled, g.timeout))
		}
	})
	return t
}

func (t *transfer) end() {
	t.cancel(nil)
	t.timer.Stop()
}

// explain returns the error that describes the stall if a stall has caused err, and otherwise err.
func (t *transfer) explain(err error) error {
	if cause := context.Cause(t.ctx); err != nil && !errors.Is(err, io.EOF) && errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

// requestBody restarts the stall timer whenever the connection reads more of the request. Bodies
// are in memory, so reading them cannot be the cause of a stall.
type requestBody struct {
	io.ReadCloser
	t *transfer
}

func (b requestBody) Read(p []byte) (int, error) {
	b.t.timer.Reset(b.t.timeout)
	return b.ReadCloser.Read(p)
}

// responseBody runs the timer only during Read: a slow caller is not a stalled store.
type responseBody struct {
	io.ReadCloser
	t *transfer
}

func (b responseBody) Read(p []byte) (int, error) {
	b.t.timer.Reset(b.t.timeout)
	defer b.t.timer.Stop()
	n, err := b.ReadCloser.Read(p)
	return n, b.t.explain(err)
}

func (b responseBody) Close() error {
	defer b.t.end()
	return b.ReadCloser.Close()
}
