package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	requestTimeout   = 10 * time.Second
	documentBytesMax = 1 << 20 // limits a provider's response
)

var (
	errPlain     = errors.New("a provider must be reached by https://, unless it is on the node's own host")
	errLinkLocal = errors.New("a provider must not have a link-local address")
)

// parseURL parses the URL of a provider. Its errors do not quote the URL.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errors.New("it is not a URL")
	}
	return u, checkURL(u, true)
}

// checkURL returns an error for a URL that the node must not request. plain allows unencrypted HTTP
// to loopback addresses.
func checkURL(u *url.URL, plain bool) error {
	ip, _ := netip.ParseAddr(u.Hostname())
	switch {
	case u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http"):
		return errors.New("it is not an https:// URL")
	case u.User != nil:
		return errors.New("the URL must not contain a user or password")
	case isLinkLocal(ip):
		return errLinkLocal
	case u.Scheme == "http" && !(plain && platform.IsLoopback(u.Hostname())):
		return errPlain
	}
	return nil
}

func isLinkLocal(ip netip.Addr) bool {
	return ip.Unmap().IsLinkLocalUnicast() || ip.Unmap().IsMulticast()
}

func isLoopbackURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && platform.IsLoopback(u.Hostname())
}

// checkAddress refuses IP addresses to which the node must not connect. It is called after DNS
// resolution, so a host name cannot hide such an address.
func checkAddress(address string, plain bool) error {
	at, err := netip.ParseAddrPort(address)
	switch {
	case err != nil:
		return err
	case isLinkLocal(at.Addr()):
		return errLinkLocal
	case plain && !at.Addr().Unmap().IsLoopback():
		return errPlain
	}
	return nil
}

// guarded is an HTTP transport that refuses forbidden URLs, also in redirects, and limits the size
// of every response.
type guarded struct {
	secure, plain http.RoundTripper // plain is nil unless the provider is on loopback
}

// newClient returns the HTTP client for a provider. nil roots are the system's.
func newClient(roots *x509.CertPool, onLoopback bool) *http.Client {
	transport := func(plain bool) *http.Transport {
		dialer := &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error { return checkAddress(address, plain) }}
		return &http.Transport{
			DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			DisableKeepAlives: true, MaxResponseHeaderBytes: documentBytesMax,
		}
	}
	secure := transport(false)
	secure.Proxy = http.ProxyFromEnvironment
	g := guarded{secure: secure}
	if onLoopback {
		g.plain = transport(true)
	}
	return &http.Client{Transport: g, Timeout: requestTimeout}
}

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkURL(r.URL, g.plain != nil); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	transport := g.secure
	if r.URL.Scheme == "http" {
		transport = g.plain
	}
	response, err := transport.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, documentBytesMax)
	}
	return response, err
}

// get reads a JSON document of the provider.
func (p *provider) get(ctx context.Context, address string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("the provider names an invalid URL")
	}
	request.Header.Set("Accept", "application/json")
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%.200s answers with status %d", address, response.StatusCode)
	}
	text, err := io.ReadAll(response.Body)
	if errors.As(err, new(*http.MaxBytesError)) {
		return fmt.Errorf("%.200s answers with more than %d bytes", address, documentBytesMax)
	}
	if err != nil {
		return fmt.Errorf("read %.200s: %w", address, err)
	}
	if json.Unmarshal(text, into) != nil {
		return fmt.Errorf("%.200s does not answer with the expected JSON", address)
	}
	return nil
}

// fetchKeys returns the keys that the provider publishes now. It logs a warning if the provider
// announces an issuer that the rules do not accept.
func (p *provider) fetchKeys(ctx context.Context, log *slog.Logger) (keySet, error) {
	address := p.JWKSURI
	if address == "" {
		d, err := p.document(ctx)
		if err != nil {
			return nil, err
		}
		if d.Issuer != "" && !slices.Contains(p.issuers(), d.Issuer) {
			p.warned.Do(func() {
				log.Warn("the OAuth 2 provider announces another issuer, whose tokens are refused: add it to also_issuers",
					"announced", fmt.Sprintf("%.200s", d.Issuer), "accepted", p.issuers())
			})
		}
		if address = d.JWKSURI; address == "" {
			return nil, fmt.Errorf("%.200s has no jwks_uri", p.source)
		}
	}
	var published jwks
	if err := p.get(ctx, address, &published); err != nil {
		return nil, err
	}
	set, err := published.publicKeys()
	if err != nil {
		return nil, fmt.Errorf("%.200s: %w", address, err)
	}
	return set, nil
}
