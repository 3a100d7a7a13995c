package resume

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// addresses returns the URLs to try: the configured ones, then the hosts that the broker announced.
func (s *Session) addresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.Clone(s.o.URLs)
	for _, h := range s.hosts {
		host, _, err := net.SplitHostPort(h)
		known := func(u string) bool {
			uri, err := amqp.ParseURI(u)
			return err == nil && uri.Host == host
		}
		if first, e := url.Parse(s.o.URLs[0]); err == nil && e == nil && !slices.ContainsFunc(list, known) {
			first.Host = h // the URL's user, vhost, certificates and mechanism apply to every node
			list = append(list, first.String())
		}
	}
	for i, u := range list {
		if address(u) == s.address { // the address that was just lost is tried last
			return append(slices.Delete(list, i, i+1), u)
		}
	}
	return list
}

// address returns a URL's HOST:PORT.
func address(url string) string {
	u, err := amqp.ParseURI(url)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(u.Host, fmt.Sprint(u.Port))
}

// tlsOf returns the TLS configuration for a URL, or nil if the URL is not amqps. The session runs
// TLS itself, so that it can inspect the decrypted frames. As in amqp091-go, the URL's certificate
// parameters apply only if the application gave no configuration.
func tlsOf(url string, given *tls.Config) (*tls.Config, error) {
	u, err := amqp.ParseURI(url)
	if err != nil || u.Scheme != "amqps" {
		return nil, err
	}
	t := &tls.Config{ServerName: u.ServerName}
	if given != nil {
		t = given.Clone()
	} else if err := certify(t, u); err != nil {
		return nil, err
	}
	if t.ServerName == "" {
		t.ServerName = u.Host
	}
	return t, nil
}

// certify loads the CA certificate and the client certificate that a URL names into t.
func certify(t *tls.Config, u amqp.URI) error {
	if u.CACertFile != "" {
		pem, err := os.ReadFile(u.CACertFile)
		if err != nil {
			return fmt.Errorf("cacertfile: %w", err)
		}
		if t.RootCAs = x509.NewCertPool(); !t.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("cacertfile: %s contains no PEM certificate", u.CACertFile)
		}
	}
	if u.CertFile != "" && u.KeyFile != "" {
		own, err := tls.LoadX509KeyPair(u.CertFile, u.KeyFile)
		if err != nil {
			return fmt.Errorf("certfile and keyfile: %w", err)
		}
		t.Certificates = []tls.Certificate{own}
	}
	return nil
}
