package witness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/textfile"
	"github.com/understudy-mq/understudy/internal/tokenfile"
	"github.com/understudy-mq/understudy/internal/transient"
)

// answerBytesMax limits the size of a response from the witness store.
const answerBytesMax = 64 << 10

var errMalformed = errors.New("the answer is not that of the expected kind of store: check the scheme and the port of --witness")

// client makes HTTP requests to one store.
type client struct {
	http      *http.Client
	base      url.URL
	host      platform.Host
	tokenFile string
}

func newClient(at config.WitnessURL, o Options) (*client, error) {
	c := &client{base: url.URL{Scheme: "https", Host: at.Host}, host: o.Host, tokenFile: o.TokenFile}
	if !at.Secure {
		if c.base.Scheme = "http"; o.CA != "" || o.Cert != "" {
			return nil, errors.New("--witness-tls-ca or --witness-tls-cert is set, but the witness URL turns TLS off: remove +http from it")
		}
	}
	secure, err := tlsConfig(o)
	if err != nil {
		return nil, err
	}
	if _, err := c.token(); err != nil {
		return nil, err
	}
	c.http = &http.Client{
		Transport: &http.Transport{
			DialContext: o.Host.DialContext, TLSClientConfig: secure, TLSHandshakeTimeout: 5 * time.Second, IdleConnTimeout: time.Minute,
			MaxIdleConnsPerHost: 2 * racers, MaxResponseHeaderBytes: answerBytesMax, DisableCompression: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, nil
}

func tlsConfig(o Options) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CA != "" {
		pem, err := textfile.ReadPEM(o.CA)
		if err != nil {
			return nil, fmt.Errorf("--witness-tls-ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--witness-tls-ca: %s holds no PEM certificate", o.CA)
		}
	}
	if o.Cert == "" && o.Key == "" {
		return config, nil
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		cert, certErr := textfile.ReadPEM(o.Cert)
		key, keyErr := textfile.ReadPEM(o.Key)
		pair, err := tls.X509KeyPair(cert, key)
		if err = cmp.Or(certErr, keyErr, err); err != nil {
			return nil, fmt.Errorf("--witness-tls-cert and --witness-tls-key: %w", err)
		}
		return &pair, nil
	}
	_, err := config.GetClientCertificate(nil)
	return config, err
}

// token returns the line of the token file, or "" if none is set.
func (c *client) token() (string, error) {
	if c.tokenFile == "" {
		return "", nil
	}
	b, err := c.host.ReadFile(c.tokenFile)
	if err != nil {
		return "", fmt.Errorf("--witness-token-file: %w", err)
	}
	lines := tokenfile.Parse(b)
	if len(lines) != 1 || strings.ContainsFunc(lines[0], unicode.IsControl) {
		return "", fmt.Errorf("--witness-token-file: %s must hold exactly one line besides comments (#)", c.tokenFile)
	}
	return lines[0], nil
}

// pair returns the two parts of a token of the given form, such as USER:PASSWORD.
func (c *client) pair(form string) (name, secret string, err error) {
	token, err := c.token()
	name, secret, _ = strings.Cut(token, ":")
	if err == nil && (name == "" || secret == "") {
		err = fmt.Errorf("--witness-token-file must name a file that holds %s", form)
	}
	return name, secret, err
}

func (c *client) request(ctx context.Context, method, path string, query url.Values, body []byte) *http.Request {
	u := c.base
	u.Path, u.RawQuery = path, query.Encode()
	r, _ := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body)) // parse has checked the URL
	return r
}

type answer struct {
	status int
	header http.Header
	body   []byte
}

// sendTries is the number of connections on which a request is tried.
const sendTries = 8

// send repeats a request if the store has closed a connection that was kept open, as some do after a
// refusal. That is safe, because every write is conditional.
func (c *client) send(r *http.Request) (*http.Response, error) {
	var reused atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(conn httptrace.GotConnInfo) { reused.Store(conn.Reused) }}
	for try := 1; ; try++ {
		attempt := r.Clone(httptrace.WithClientTrace(r.Context(), trace))
		attempt.Body, _ = r.GetBody() // the body is in memory
		response, err := c.http.Do(attempt)
		if !transient.Closed(err) || !reused.Swap(false) || try == sendTries {
			return response, err
		}
	}
}

func (c *client) do(r *http.Request) (answer, error) {
	response, err := c.send(r)
	if err != nil {
		return answer{}, explain(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	if err != nil {
		return answer{}, explain(err)
	}
	if len(body) > answerBytesMax {
		return answer{}, fmt.Errorf("the answer is longer than %d KiB", answerBytesMax>>10)
	}
	return answer{response.StatusCode, response.Header, body}, nil
}

// explain adds advice for the operator to a connection error.
func explain(err error) error {
	if wrapped := (*url.Error)(nil); errors.As(err, &wrapped) {
		err = wrapped.Err
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("no answer in time")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w: set --witness-tls-ca to the CA of the store", err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return errors.New("the store does not use TLS: add +http to the scheme of --witness")
	}
	return err
}

// refusal returns the error for an answer with an unexpected status.
func (a answer) refusal() error {
	text := strings.Join(strings.FieldsFunc(string(a.body), func(r rune) bool { return !unicode.IsGraphic(r) || r == ' ' }), " ")
	err := fmt.Errorf("the store answers with status %d: %.200s", a.status, text)
	if a.status == http.StatusUnauthorized || a.status == http.StatusForbidden {
		return fmt.Errorf("%w: check --witness-token-file, and its permission to read and write below the path", err)
	}
	return err
}
