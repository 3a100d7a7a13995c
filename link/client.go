package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/tokenfile"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	dialTimeout   = 2 * time.Second
	answerTimeout = 3 * time.Second // beyond the wait that was asked for, until an answer begins or goes on
	idleTimeout   = time.Minute     // a connection that is not used
)

// refusal is an answer that is no success.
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
		if r.reason == "" { // none of a source's own
			return "the primary's link port uses TLS: set --link-tls-ca here"
		}
	}
	return fmt.Sprintf("the primary refuses: %s (%d)", r.reason, r.status)
}

// client speaks to source nodes.
type client struct {
	http   *http.Client
	scheme string
	host   platform.Host
	token  string // the file

	compress bool // ask for compressed streams and snapshots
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
		TLSClientConfig:       secure,
		TLSHandshakeTimeout:   dialTimeout,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       idleTimeout,
		DisableCompression:    true,
		ResponseHeaderTimeout: wire.WaitMillisMax*time.Millisecond + answerTimeout,
	}}
	return c
}

// bearer is the first token of the file, read each time: it may be replaced while the node runs.
func (c *client) bearer() (string, error) {
	if c.token == "" {
		return "", nil
	}
	b, err := c.host.ReadFile(c.token)
	if err != nil {
		return "", fmt.Errorf("link token: %w", err)
	}
	if tokens := tokenfile.Parse(b); len(tokens) > 0 {
		return tokens[0], nil
	}
	return "", fmt.Errorf("link token: %s holds no token", c.token)
}

// post sends a request and answers the response of a success; its body is the caller's to close.
// Errors: *refusal, or why there was no answer.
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
	for k, v := range header {
		r.Header[k] = v
	}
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

// remedy names the flags where TLS is the trouble; "" where it is not. Alerts of the other side
// have no type of their own.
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

// bare is an HTTP client's error without the address, which is named already.
func bare(err error) error {
	type wrapper interface{ Unwrap() error }
	if w, ok := err.(wrapper); ok && w.Unwrap() != nil {
		return w.Unwrap()
	}
	return err
}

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
func decoded(r *http.Response) (io.Reader, error) {
	if r.Header.Get(duplex.CompressionHeader) == duplex.Zstd {
		return duplex.Decompress(r.Body)
	}
	return r.Body, nil
}

// caused prefers the reason for which a context was ended.
func caused(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}
