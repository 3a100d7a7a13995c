package link

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/secretfile"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	dialTimeout   = 2 * time.Second
	answerTimeout = 3 * time.Second // the longest pause before or within an answer, on top of the long poll
	idleTimeout   = time.Minute     // until an unused connection is closed
)

// refusal is an HTTP error response from the primary.
type refusal struct {
	status int
	reason string
}

func (r *refusal) Error() string {
	switch r.status {
	case http.StatusUnauthorized:
		return "the primary refuses the token: --link-token-file here must hold a token of its --link-serve-token-file"
	case http.StatusNotFound:
		return "the primary does not serve replication: set --link-serve-token-file there"
	case http.StatusBadRequest:
		if r.reason == "" { // the primary's handlers always give a reason, so this came from its TLS listener
			return "the primary's link port uses TLS: set --link-tls-ca here"
		}
	}
	return fmt.Sprintf("the primary refuses: %s (%d)", r.reason, r.status)
}

// client sends HTTP requests to the link ports of the primary's nodes.
type client struct {
	http   *http.Client
	scheme string
	host   platform.Host
	token  string // path of the token file

	compress   bool  // ask for compressed streams and snapshots
	rangeBytes int64 // the size of the ranges in which snapshots are requested; 0 is the default
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// newClient returns a client. secure is nil for plain connections. A nil dial connects on the
// host's network.
func newClient(host platform.Host, tokenFile string, secure *tls.Config, dial dialFunc) *client {
	if dial == nil {
		dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			return host.DialContext(ctx, network, address)
		}
	}
	c := &client{host: host, scheme: "http", token: tokenFile}
	if secure != nil {
		c.scheme = "https"
	}
	c.http = &http.Client{Transport: &http.Transport{
		DialContext:           dial,
		TLSClientConfig:       markingUntrusted(secure),
		TLSHandshakeTimeout:   dialTimeout,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       idleTimeout,
		DisableCompression:    true,
		ResponseHeaderTimeout: wire.WaitMillisMax*time.Millisecond + answerTimeout,
	}}
	return c
}

// bearer returns the first token of the token file. It reads the file each time, because the file
// may be replaced while the node runs.
func (c *client) bearer() (string, error) {
	if c.token == "" {
		return "", nil
	}
	b, err := c.host.ReadFile(c.token)
	if err != nil {
		return "", fmt.Errorf("link token: %w", err)
	}
	tokens, err := secretfile.Tokens(b)
	if err != nil {
		return "", fmt.Errorf("link token: %s: %w", c.token, err)
	}
	if len(tokens) > 0 {
		return tokens[0], nil
	}
	return "", fmt.Errorf("link token: %s holds no token", c.token)
}

// post sends a JSON request and returns the response if it is successful. The caller must close its
// body. The error is a *refusal if the node responded with an error status.
func (c *client) post(ctx context.Context, address, path string, body any, header http.Header) (*http.Response, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("link request: %w", err)
	}
	return c.do(ctx, http.MethodPost, address, path, bytes.NewReader(b), header)
}

func (c *client) do(ctx context.Context, method, address, path string, body io.Reader, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, c.scheme+"://"+address+path, body)
	if err != nil {
		return nil, fmt.Errorf("link request: %w", err)
	}
	maps.Copy(r.Header, header)
	r.Header.Set("Content-Type", "application/json")
	token, err := c.bearer()
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := c.http.Do(r)
	if err != nil {
		return nil, fmt.Errorf("no answer from %s: %w%s", address, bare(err), remedy(err))
	}
	if answer.StatusCode/100 == 2 || answer.StatusCode == http.StatusSwitchingProtocols {
		return answer, nil
	}
	defer answer.Body.Close()
	var why wire.Refusal
	_ = wire.ReadJSON(answer.Body, &why)
	return nil, &refusal{answer.StatusCode, why.Reason}
}

// remedy returns advice on the flags to correct for a TLS error, and "" for other errors. It
// matches the error's text, because the peer's TLS alerts have no exported type.
func remedy(err error) string {
	text := err.Error()
	switch {
	case strings.Contains(text, "tls: certificate required"):
		return " (it requires a client certificate: set --link-tls-cert and --link-tls-key here)"
	case strings.Contains(text, "remote error: tls:"):
		return " (it rejects the certificate of --link-tls-cert here: the CA of --link-tls-ca there must have signed it)"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return " (the CA of --link-tls-ca here must have signed the certificate of --link-tls-cert there)"
	case strings.Contains(text, "gave HTTP response to HTTPS client"):
		return " (its link port does not use TLS: remove --link-tls-ca here, or set --link-tls-cert there)"
	}
	return ""
}

// bare unwraps an HTTP client's error to remove the URL. The caller names the address itself.
func bare(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// call sends a request and decodes the answer into v.
func (c *client) call(ctx context.Context, address, path string, body, v any) error {
	answer, err := c.post(ctx, address, path, body, nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return wire.ReadJSON(answer.Body, v)
}

// compression returns the header that asks for compression, if that is configured.
func (c *client) compression() http.Header {
	if c.compress {
		return http.Header{duplex.CompressionHeader: {duplex.Zstd}}
	}
	return http.Header{}
}

// decoded returns a response's body, decompressed if necessary.
func decoded(header http.Header, body io.Reader) (io.Reader, error) {
	if header.Get(duplex.CompressionHeader) == duplex.Zstd {
		return duplex.Decompress(body)
	}
	return body, nil
}

// caused returns the cause of the context's cancellation if there is one, and otherwise err.
func caused(ctx context.Context, err error) error { return cmp.Or(context.Cause(ctx), err) }
