package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// Files names the PEM files for one side of a TLS connection.
type Files struct {
	Cert, Key string // "" for a client without a certificate
	CA        string // verifies the peer's certificate; "" for none

	RequireClient bool // Server refuses clients without a certificate from CA
}

// Server returns the TLS configuration for a listener. Client certificates are optional unless f
// requires them, and are verified against f.CA if that is set. It fails if the files cannot be read
// or do not match.
func Server(f Files, log *slog.Logger) (*tls.Config, error) {
	s, err := newSource(f, log)
	if err != nil {
		return nil, err
	}
	base := &tls.Config{MinVersion: tls.VersionTLS12}
	base.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := s.current()
		c := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{now.pair}}
		if now.pool != nil {
			c.ClientCAs = now.pool
			c.ClientAuth = tls.VerifyClientCertIfGiven
			if f.RequireClient {
				c.ClientAuth = tls.RequireAndVerifyClientCert
			}
		}
		return c, nil
	}
	return base, nil
}

// Mutual returns the mutual TLS configuration for dialling and accepting connections between nodes.
// Both certificates must come from f.CA. Host names are not checked: the CA is private to the
// cluster, and nodes identify themselves in their own protocol.
func Mutual(f Files, log *slog.Logger) (*tls.Config, error) {
	if f.CA == "" {
		return nil, errors.New("TLS between nodes needs a CA certificate")
	}
	s, err := newSource(f, log)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &s.current().pair, nil },
		GetClientCertificate:   func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.current().pair, nil },
		ClientAuth:             tls.RequireAnyClientCert, // verified below, against the current CA file
		InsecureSkipVerify:     true,                     // the server is verified below too
		VerifyConnection:       func(c tls.ConnectionState) error { return verify(c, s.current().pool) },
		SessionTicketsDisabled: true,
	}, nil
}

// Client returns the TLS configuration for a client without a certificate. The server's certificate
// must come from the CA in the file ca. Host names are not checked, as with Mutual.
func Client(ca string, log *slog.Logger) (*tls.Config, error) {
	s, err := newSource(Files{CA: ca}, log)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, // verified below, against the current CA file
		VerifyConnection:   func(c tls.ConnectionState) error { return verify(c, s.current().pool) },
	}, nil
}

// Verifying returns TLS for dialling a host of another system. The host's certificate must name it,
// and come from f.CA or, without one, from a CA of the system. f.Cert is optional.
func Verifying(f Files, log *slog.Logger) (func(host string) *tls.Config, error) {
	s, err := newSource(f, log)
	if err != nil {
		return nil, err
	}
	return func(host string) *tls.Config {
		now := s.current()
		c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host, RootCAs: now.pool}
		if f.Cert != "" {
			c.Certificates = []tls.Certificate{now.pair}
		}
		return c
	}, nil
}

// verify checks the other node's chain against the cluster's authority.
func verify(c tls.ConnectionState, pool *x509.CertPool) error {
	if len(c.PeerCertificates) == 0 {
		return errors.New("the other node presented no certificate")
	}
	between := x509.NewCertPool()
	for _, cert := range c.PeerCertificates[1:] {
		between.AddCert(cert)
	}
	_, err := c.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots:         pool,
		Intermediates: between,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return fmt.Errorf("the other node's certificate: %w", err)
	}
	return nil
}

// loaded holds the content of the certificate, key and CA files as last read.
type loaded struct {
	pair tls.Certificate
	pool *x509.CertPool
	seen [3]stamp
}

type stamp struct {
	at   time.Time
	size int64
}

// source provides the certificates for TLS handshakes, and reads their files again when they have
// changed.
type source struct {
	files Files
	log   *slog.Logger

	mu   sync.Mutex
	last *loaded
}

func newSource(f Files, log *slog.Logger) (*source, error) {
	first, err := read(f)
	if err != nil {
		return nil, err
	}
	return &source{files: f, log: log, last: first}, nil
}

// current returns the files' content, reloaded if they have changed. If they are invalid, it
// returns the last valid content.
func (s *source) current() *loaded {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.files.stamps()
	if seen == s.last.seen {
		return s.last
	}
	next, err := read(s.files)
	if err != nil {
		s.log.Error("the changed TLS files are invalid; keeping the previous ones", "error", err)
		kept := *s.last
		kept.seen = seen // reported once per change
		s.last = &kept
		return s.last
	}
	s.log.Info("reloaded the TLS files", "cert", s.files.Cert)
	s.last = next
	return next
}

// Leaf returns the first certificate of a PEM file. Errors name the file.
func Leaf(file string) (*x509.Certificate, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return x509.ParseCertificate(block.Bytes)
		}
	}
	return nil, fmt.Errorf("%s contains no PEM certificate", file)
}

func (f Files) stamps() (seen [3]stamp) {
	for i, name := range []string{f.Cert, f.Key, f.CA} {
		if info, err := os.Stat(name); err == nil {
			seen[i] = stamp{info.ModTime(), info.Size()}
		}
	}
	return seen
}

func loadPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := textfile.ReadPEM(certFile)
	key, keyErr := textfile.ReadPEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

func read(f Files) (*loaded, error) {
	l := &loaded{seen: f.stamps()}
	var err error
	if f.Cert != "" {
		if l.pair, err = loadPair(f.Cert, f.Key); err != nil {
			return nil, fmt.Errorf("certificate %s with key %s: %w", f.Cert, f.Key, err)
		}
	}
	if f.CA == "" {
		return l, nil
	}
	pem, err := textfile.ReadPEM(f.CA)
	if err != nil {
		return nil, fmt.Errorf("the CA file: %w", err)
	}
	l.pool = x509.NewCertPool()
	if !l.pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("the CA file %s contains no PEM certificate", f.CA)
	}
	return l, nil
}
