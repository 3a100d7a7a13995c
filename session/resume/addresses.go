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

// addresses are the URLs to try: the given ones, and what the broker told of.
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
			first.Host = h // all else counts for every node: user, vhost, certificates, mechanism
			list = append(list, first.String())
		}
	}
	for i, u := range list {
		if address(u) == s.address { // lost a moment ago: the others first
			return append(slices.Delete(list, i, i+1), u)
		}
	}
	return list
}

// address is a URL's HOST:PORT.
func address(url string) string {
	u, err := amqp.ParseURI(url)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(u.Host, fmt.Sprint(u.Port))
}

// tlsOf is the TLS configuration for a URL, nil for none. The session does TLS itself, so that its
// tap is within. As with the library, what the URL says of certificates counts where no
// configuration is given.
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

// certify reads the files that a URL names: the authority that is trusted, and the client's own
// certificate.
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
