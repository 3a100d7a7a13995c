package httpauth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	requestsMax      = 64 // concurrent requests; applies separately to logins and to permission checks
	responseBytesMax = 4 << 10
	headerBytesMax   = 64 << 10
	redirectsMax     = 3
	// failureLifetime is how long a failed request is reported, unless a later one succeeds.
	failureLifetime = time.Minute
	idleTimeout     = time.Minute
	// controlInterval is how long a failed control request stands for the state of the service.
	controlInterval = time.Second
)

// Error says why the service has made no decision. Its text is safe to show to any client.
type Error struct {
	cause  string
	detail error // for operators only; may be nil
	// reacted is set if the service has responded, or closed the connection. The content of the
	// request may then be the cause.
	reacted bool
}

func (e Error) Error() string { return "the authentication service " + e.cause }

// CheckURL returns an error unless a text is the URL of a service. The error does not quote it.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || strings.Contains(text, "#") {
		return errors.New("expected an http:// or https:// URL without #, such as https://auth.example.org/auth/user")
	}
	return nil
}

// endpoint is one of the service's four paths.
type endpoint struct {
	setting, url string
	givesTags    bool
	control      string                  // a form that contains nothing from a client
	turns        *fair.Turns             // for the running requests
	failure      atomic.Pointer[failure] // nil after a success
}

type failure struct {
	text    string
	at      time.Time
	reacted bool // as in Error
}

func (e *endpoint) recentFailure() string {
	if f := e.failure.Load(); f != nil && time.Since(f.at) < failureLifetime {
		return f.text
	}
	return ""
}

// decision is a valid response of the service.
type decision struct {
	allowed bool
	tags    []string
}

// client sends requests to the service.
type client struct {
	settings Settings
	network  platform.Network
	tlsFor   func(host string) *tls.Config
	web      *http.Client
	log      *slog.Logger
	open     context.Context // ends when the client is closed
	cancel   context.CancelFunc
}

func newClient(s Settings, network platform.Network, log *slog.Logger) (*client, error) {
	tlsFor, err := certs.Verifying(s.TLS, log)
	if err != nil {
		return nil, fmt.Errorf("--auth-http-tls-ca, --auth-http-tls-cert or --auth-http-tls-key: %w", err)
	}
	c := &client{settings: s, network: network, tlsFor: tlsFor, log: log}
	c.open, c.cancel = context.WithCancel(context.Background())
	c.web = &http.Client{CheckRedirect: checkRedirect, Transport: &http.Transport{
		DialContext:            func(_ context.Context, _, address string) (net.Conn, error) { return c.dial(c.open, address, false) },
		DialTLSContext:         func(_ context.Context, _, address string) (net.Conn, error) { return c.dial(c.open, address, true) },
		MaxConnsPerHost:        2 * requestsMax,
		MaxIdleConnsPerHost:    requestsMax,
		IdleConnTimeout:        idleTimeout,
		MaxResponseHeaderBytes: headerBytesMax,
		DisableCompression:     true,
	}}
	return c, nil
}

func (c *client) close() {
	c.cancel()
	c.web.CloseIdleConnections()
}

// checkRedirect follows only a redirect that repeats the request at the same server, such as one
// that adds a slash to the path.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	first := earlier[0]
	if len(earlier) > redirectsMax || next.Method != first.Method ||
		next.URL.Scheme != first.URL.Scheme || next.URL.Host != first.URL.Host {
		return http.ErrUseLastResponse
	}
	next.Header.Del("Referer") // it may contain a password
	return nil
}

func (c *client) dial(ctx context.Context, address string, secure bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.settings.ConnectTimeout, c.settings.Timeout))
	defer cancel()
	conn, err := c.network.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, Error{cause: "is unreachable", detail: err}
	}
	if !secure {
		return conn, nil
	}
	host, _, _ := net.SplitHostPort(address)
	encrypted := tls.Client(conn, c.tlsFor(cmp.Or(c.settings.ServerName, host)))
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, Error{cause: "failed the TLS handshake", detail: err}
	}
	return encrypted, nil
}

func (c *client) probe(ctx context.Context, target string) error {
	u, err := url.Parse(target)
	if err != nil {
		return CheckURL(target)
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	conn, err := c.dial(ctx, net.JoinHostPort(u.Hostname(), port), u.Scheme == "https")
	if err != nil {
		return errors.New(detailed(err))
	}
	_ = conn.Close()
	return nil
}

// detailed returns the text of an error for operators.
func detailed(err error) string {
	if e := (Error{}); errors.As(err, &e) && e.detail != nil {
		return fmt.Sprintf("%v: %v", e, e.detail)
	}
	return err.Error()
}

// request sends a form, and records the state of the service for the node's health. If the form's
// content may have caused a failure, a control request decides that state. Errors: Error.
func (c *client) request(e *endpoint, from fair.Source, form string) (decision, error) {
	d, err := c.exchange(e, from, form)
	switch last := e.failure.Load(); {
	case !reacted(err):
		c.record(e, err)
	case last == nil || time.Since(last.at) >= controlInterval:
		_, controlErr := c.exchange(e, fair.Source{}, e.control)
		c.record(e, controlErr)
	}
	return d, err
}

func reacted(err error) bool {
	e, _ := errors.AsType[Error](err)
	return e.reacted
}

// record stores the outcome of a request as the state of an endpoint. err may be nil.
func (c *client) record(e *endpoint, err error) {
	if err == nil {
		e.failure.Store(nil)
		return
	}
	text := detailed(err) + " (--" + e.setting + ")"
	if e.recentFailure() == "" {
		c.log.Warn("a request to the HTTP authentication service failed", "error", text)
	}
	e.failure.Store(&failure{text, time.Now(), reacted(err)})
}

func (c *client) exchange(e *endpoint, from fair.Source, form string) (decision, error) {
	ctx, cancel := context.WithTimeout(c.open, c.settings.Timeout)
	defer cancel()
	r, err := c.newRequest(ctx, e.url, form)
	if err != nil || e.url == "" {
		return decision{}, Error{cause: "needs the setting " + e.setting}
	}
	turn := e.turns.Ask(from)
	defer turn.Release()
	if !turn.Wait(ctx.Done()) {
		return decision{}, Error{cause: fmt.Sprintf("is busy with %d other requests", requestsMax)}
	}
	response, err := c.web.Do(r)
	if err != nil {
		return decision{}, c.transportError(ctx, err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated {
		return decision{}, Error{cause: fmt.Sprintf("responded with status %d", response.StatusCode), reacted: true}
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax+1))
	if err != nil {
		return decision{}, c.transportError(ctx, err)
	}
	return parseDecision(body, e.givesTags)
}

func (c *client) newRequest(ctx context.Context, target, form string) (*http.Request, error) {
	if !c.settings.Post {
		separator := "?"
		if strings.Contains(target, "?") {
			separator = "&"
		}
		return http.NewRequestWithContext(ctx, http.MethodGet, target+separator+form, nil)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(form))
	if err == nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header["Idempotency-Key"] = nil // not sent; lets net/http retry if the service has closed an idle connection
	}
	return r, err
}

// transportError replaces an error of net/http, whose text may contain the password.
func (c *client) transportError(ctx context.Context, err error) error {
	var ours Error
	var network *net.OpError
	switch {
	case errors.As(err, &ours):
		return ours
	case ctx.Err() != nil:
		return Error{cause: fmt.Sprintf("did not respond within %v", c.settings.Timeout)}
	case errors.As(err, &network):
		return Error{cause: "closed the connection", detail: network, reacted: true}
	}
	return Error{cause: "sent no valid HTTP response", reacted: true}
}

func parseDecision(body []byte, givesTags bool) (decision, error) {
	words := strings.Fields(strings.ToLower(string(body)))
	switch {
	case len(body) > responseBytesMax:
		return decision{}, Error{cause: fmt.Sprintf("responded with more than %d bytes", responseBytesMax), reacted: true}
	case len(words) == 0:
	case words[0] == "deny":
		return decision{}, nil
	case words[0] == "allow" && (givesTags || len(words) == 1):
		return decision{allowed: true, tags: words[1:]}, nil
	}
	return decision{}, Error{cause: `responded with neither "allow" nor "deny"`, reacted: true}
}
