package adminclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const callTimeout = 30 * time.Second

// Client calls a node's admin API, or RabbitMQ's management API.
type Client struct {
	URL      string           // or several with commas, until the first request has chosen one
	User     string           // USER:PASSWORD
	CA       string           // file with the CA of the admin port's certificate
	Hint     string           // advice to add to a connection error; empty for the default advice
	Timeout  time.Duration    // time limit of each request; 0 means callTimeout
	Progress io.Writer        // receives the steps and warnings of long operations
	Status   console.Reporter // reports that a slow request is still running
	Activity string           // describes a request that is expected to take long
	Pinned   bool             // follow no redirect, which could take the login to another URL
	Fallback *Client          // replaces the address and the login once the login is refused; may be nil

	AtStandby bool // among several URLs, prefer a standby's to the active site's

	web *http.Client // created by the first request
}

// Do sends a request, and returns the body of a successful response. Unlike Ask, it prints progress
// while the request is slow, and ends on SIGINT or SIGTERM.
func (c *Client) Do(method, path string, body any) (text []byte, err error) {
	err = c.attend(func(ctx context.Context) (err error) {
		text, err = c.Ask(ctx, method, path, body)
		return err
	})
	return text, err
}

// attend prints progress while wait runs. A signal until then cancels wait's context, which otherwise never ends.
func (c *Client) attend(wait func(context.Context) error) error {
	signaled, stop := console.Interruptible(context.Background())
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer context.AfterFunc(signaled, cancel)()
	probe := Client{URL: c.URL, User: c.User, CA: c.CA, Timeout: time.Second, Pinned: true, web: c.web}
	defer c.Status.Start(func() string { return cmp.Or(c.Activity, "waiting for "+probe.URL) + probe.hindrance(ctx) })()
	err := wait(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("interrupted: the request to %s may still take effect; check before repeating it", c.URL)
	}
	return err
}

// hindrance returns the reason why the node is not ready, as an addition to a line of progress, or "".
func (c *Client) hindrance(ctx context.Context) string {
	if _, err := c.Ask(ctx, http.MethodGet, HealthPath("ready"), nil); errors.As(err, new(api.Unavailable)) {
		return " (" + err.Error() + ")"
	}
	return ""
}

// Ask sends a request, and returns the body of a successful response. A []byte is sent unchanged,
// and any other body as JSON. An error has the node's reason, and is an api.Unavailable for status
// 503 and an api.NotFound for 404.
func (c *Client) Ask(ctx context.Context, method, path string, body any) ([]byte, error) {
	x, err := c.open(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer x.close()
	text, err := io.ReadAll(x)
	if err != nil {
		return nil, c.unanswered(err)
	}
	if len(text) > 0 && text[len(text)-1] != '\n' { // subcommands print responses as they are
		text = append(text, '\n')
	}
	return text, nil
}

// open sends a request, and returns a successful response before its body. The caller must close it.
func (c *Client) open(ctx context.Context, method, path string, body any) (*response, error) {
	if err := c.ChooseNode(ctx); err != nil {
		return nil, err
	}
	r, err := c.request(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	if c.web == nil {
		if c.web, err = certs.Web(c.CA); err != nil {
			return nil, console.Usagef("--admin-ca: %w", err)
		}
		if c.Pinned {
			c.web.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		}
	}
	x, err := await(c.web, r, cmp.Or(c.Timeout, callTimeout))
	if err != nil {
		return nil, c.unanswered(err)
	}
	if x.StatusCode/100 == 2 {
		return x, nil
	}
	defer x.close()
	switch text, err := io.ReadAll(x); {
	case err != nil:
		return nil, c.unanswered(err)
	case x.StatusCode == http.StatusUnauthorized && c.Fallback != nil && !c.Pinned:
		c.URL, c.User, c.Hint, c.web = c.Fallback.URL, c.Fallback.User, c.Fallback.Hint, c.Fallback.web
		c.Fallback = nil
		return c.open(ctx, method, path, body)
	case x.StatusCode == http.StatusServiceUnavailable:
		return nil, api.Unavailable{Err: c.refused(path, x.Response, text)}
	case x.StatusCode == http.StatusNotFound:
		return nil, api.NotFound{Err: c.refused(path, x.Response, text)}
	default:
		return nil, c.refused(path, x.Response, text)
	}
}

// unanswered explains why no complete response has arrived.
func (c *Client) unanswered(err error) error {
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return certs.Advise(err)
	case errors.Is(err, ErrTooLarge):
		return fmt.Errorf("%s: %w: narrow the request, such as with --vhost", c.URL, err)
	}
	return fmt.Errorf("no response from %s: %w (%s)",
		c.URL, err, cmp.Or(c.Hint, "is the node running? Use --admin-url for another address"))
}

func (c *Client) request(ctx context.Context, method, path string, body any) (*http.Request, error) {
	b, raw := body.([]byte) // a file's text is sent as it is
	if body != nil && !raw {
		var err error
		if b, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	if HasEmptyName(path) {
		return nil, console.Usagef("a name is empty")
	}
	if u, err := url.Parse(c.URL); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return nil, console.Usagef("--admin-url: %q is not http://HOST:PORT", c.URL)
	}
	r, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.URL, "/")+path, bytes.NewReader(b))
	if err != nil {
		return nil, console.Usagef("--admin-url: %q is not http://HOST:PORT", c.URL)
	}
	user, password, ok := strings.Cut(c.User, ":")
	if !ok {
		return nil, console.Usagef("--user: expected USER:PASSWORD")
	}
	r.SetBasicAuth(user, password)
	return r, nil
}

// notFound is RabbitMQ's reason for a missing object. It does not name the object.
const notFound = "Not Found"

func (c *Client) refused(path string, answer *http.Response, body []byte) error {
	var e api.Error
	status := strings.ToLower(answer.Status)
	switch {
	case c.Pinned && answer.StatusCode/100 == 3:
		return fmt.Errorf("%s redirects to %q, and a context's login is sent only to its own URL: save the final URL",
			c.URL, answer.Header.Get("Location"))
	case certs.WantsTLS(answer, body):
		return console.Usagef("--admin-url: %s requires HTTPS: begin the URL with https://", c.URL)
	case json.Unmarshal(body, &e) == nil && len(e.Faults) > 0:
		return fmt.Errorf("%s:\n%s", status, strings.Join(e.Faults, "\n"))
	case e.Reason == notFound:
		return fmt.Errorf("%s: %s does not exist: check the names and the vhost", status, strings.TrimSuffix(path, "?"))
	case e.Reason == "":
		return fmt.Errorf("the node responded with %s", answer.Status)
	case answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden:
		user, _, _ := strings.Cut(c.User, ":")
		return fmt.Errorf("%s: %s (as user %q; use --user USER:PASSWORD for another)", status, e.Reason, user)
	}
	return fmt.Errorf("%s: %s", status, e.Reason)
}

// Fetch decodes the response to a GET request into v.
func (c *Client) Fetch(path string, v any) error {
	b, err := c.Get(path)
	if err != nil {
		return err
	}
	return c.Decode(b, v)
}

// Decode parses a response of the admin API.
func (c *Client) Decode(response []byte, v any) error {
	if json.Unmarshal(response, v) != nil {
		return c.unexpected()
	}
	return nil
}

func (c *Client) unexpected() error {
	return fmt.Errorf("unexpected response from %s: check that --admin-url is the admin port of an Understudy node", c.URL)
}

// Get returns the body of the response to a GET request.
func (c *Client) Get(path string) ([]byte, error) { return c.Do(http.MethodGet, path, nil) }

// Put sends a PUT request, and discards the response's body.
func (c *Client) Put(path string, body any) error { return c.change(http.MethodPut, path, body) }

// Post sends a POST request, and discards the response's body.
func (c *Client) Post(path string, body any) error { return c.change(http.MethodPost, path, body) }

// Delete sends a DELETE request, and discards the response's body.
func (c *Client) Delete(path string) error { return c.change(http.MethodDelete, path, nil) }

func (c *Client) change(method, path string, body any) error {
	_, err := c.Do(method, path, body)
	return err
}

// VhostPath returns the API path of a vhost.
func VhostPath(name string) string { return "/api/vhosts/" + url.PathEscape(name) }

const awaitInterval = 300 * time.Millisecond

// Await calls poll repeatedly, and shows the text that it returns as progress. It ends when that
// text is empty, or at an error other than api.Unavailable.
func (c *Client) Await(poll func() (activity string, err error)) error {
	var shown atomic.Pointer[string]
	shown.Store(new("waiting for " + c.URL))
	status := c.Status
	c.Status = console.Reporter{}
	defer status.Start(func() string { return *shown.Load() })()
	defer func() { c.Status = status }()
	for ; ; time.Sleep(awaitInterval) {
		activity, err := poll()
		if errors.As(err, new(api.Unavailable)) {
			activity, err = err.Error(), nil
		}
		if activity == "" || err != nil {
			return err
		}
		shown.Store(&activity)
	}
}
