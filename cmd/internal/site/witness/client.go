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
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/secretfile"
	"github.com/understudy-mq/understudy/internal/textfile"
	"github.com/understudy-mq/understudy/internal/transient"
)

// answerBytesMax limits the size of a response from the witness store.
const answerBytesMax = 64 << 10

var errMalformed = errors.New("the answer is not that of the expected kind of store: check the scheme and the port of --witness")

// client makes HTTP requests to one store.
type client struct {
	http      map[string]*http.Client // by member.host, which the server's certificate must name
	scheme    string
	members   members
	host      platform.Host
	tokenFile string
}

func newClient(at config.WitnessURL, o Options) (*client, error) {
	c := &client{http: map[string]*http.Client{}, scheme: "https", host: o.Host, tokenFile: o.TokenFile}
	port := "443"
	if !at.Secure {
		c.scheme, port = "http", "80"
		if o.CA != "" || o.Cert != "" {
			return nil, errors.New("--witness-tls-ca or --witness-tls-cert is set, but the witness URL turns TLS off: remove +http from it")
		}
	}
	if _, err := tlsConfig(o); err != nil {
		return nil, err
	}
	if _, err := c.token(); err != nil {
		return nil, err
	}
	c.members.names = dialer.New(dialer.Options{Lookup: dialer.LookupOn(o.Host)})
	for _, host := range at.Hosts {
		u := url.URL{Host: host}
		c.members.hosts = append(c.members.hosts, member{host, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))})
		c.http[host] = &http.Client{
			Transport: &http.Transport{
				DialContext: o.Host.DialContext, DialTLSContext: dialTLS(o, u.Hostname()), IdleConnTimeout: time.Minute,
				MaxIdleConnsPerHost: 2 * racers, MaxResponseHeaderBytes: answerBytesMax, DisableCompression: true,
			},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
	}
	return c, nil
}

// dialTLS reads the files for each connection, so that a new CA needs no restart.
func dialTLS(o Options, name string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		config, err := tlsConfig(o)
		if err != nil {
			return nil, err
		}
		config.ServerName = name
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return o.Host.DialTLS(ctx, address, config)
	}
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

// login returns the parts of the token file's line, which has a form such as TOKEN or USER:PASSWORD.
func (c *client) login(form string) (parts []string, err error) {
	b, err := c.host.ReadFile(c.tokenFile)
	if err == nil {
		parts, err = secretfile.Login(b, form)
	}
	if err != nil {
		return nil, fmt.Errorf("--witness-token-file: %w", err)
	}
	return parts, nil
}

// token returns the token in the file, or "" if none is set.
func (c *client) token() (string, error) {
	if c.tokenFile == "" {
		return "", nil
	}
	parts, err := c.login("TOKEN")
	return strings.Join(parts, ""), err
}

// pair returns the two parts of a login of the given form.
func (c *client) pair(form string) (name, secret string, err error) {
	parts, err := c.login(form)
	if err != nil {
		return "", "", err
	}
	return parts[0], parts[1], nil
}

func (c *client) request(ctx context.Context, m member, method, path string, query url.Values, body []byte) *http.Request {
	u := url.URL{Scheme: c.scheme, Host: m.address, Path: path, RawQuery: query.Encode()}
	r, _ := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body)) // parse has checked the URL
	r.Host = m.host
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
		response, err := c.http[r.Host].Do(attempt)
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
