package bridge

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// pemBytesMax is the size limit for a certificate or key file that a URI names.
const pemBytesMax = 1 << 20

// tls returns the URI's TLS settings, or nil for a plain connection. An error about a file does not
// reveal whether the file exists, since the bridge's owner has no access to the node's disk.
func (p place) tls() (*tls.Config, error) {
	if !p.secure {
		return nil, nil
	}
	// verifyServer takes the place of the built-in check, which cannot do without a server name.
	c := &tls.Config{ServerName: cmp.Or(p.serverName, p.host), InsecureSkipVerify: true}
	if p.serverName == "disable" { // as in RabbitMQ, no name is sent and none is checked
		c.ServerName = ""
	}
	if len(p.versions) > 0 {
		c.MinVersion = slices.Min(p.versions)
		c.MaxVersion = slices.Max(p.versions)
	}
	if p.caFile != "" {
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(readPEM(p.caFile)) {
			return nil, fmt.Errorf(
				"cacertfile must name a PEM file with a certificate, of at most %d bytes, that the node can read", pemBytesMax)
		}
	}
	if p.certFile != "" {
		own, err := tls.X509KeyPair(readPEM(p.certFile), readPEM(cmp.Or(p.keyFile, p.certFile)))
		if err != nil {
			return nil, fmt.Errorf("certfile and keyfile must name PEM files with a certificate and its unencrypted key, "+
				"of at most %d bytes, that the node can read", pemBytesMax)
		}
		c.Certificates = []tls.Certificate{own}
	}
	if !p.unverified {
		c.VerifyConnection = func(s tls.ConnectionState) error { return p.verifyServer(s.PeerCertificates, c.RootCAs, c.ServerName) }
	}
	return c, nil
}

// verifyServer checks the server's certificates, of which crypto/tls guarantees at least one.
func (p place) verifyServer(certificates []*x509.Certificate, roots *x509.CertPool, name string) error {
	intermediates := x509.NewCertPool()
	for _, c := range certificates[1:] {
		intermediates.AddCert(c)
	}
	chains, err := certificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: name})
	if err != nil {
		return fmt.Errorf("the server's certificate is not trusted: %w", err)
	}
	const ends = 2 // the server's own certificate and the root
	if p.intermediatesMax != nil && !slices.ContainsFunc(chains, func(c []*x509.Certificate) bool {
		return len(c)-ends <= *p.intermediatesMax
	}) {
		return fmt.Errorf("the server's certificate has more intermediate CAs than depth=%d allows", *p.intermediatesMax)
	}
	return nil
}

// readPEM returns a file's content, or nil unless it is a small, readable, regular file.
func readPEM(name string) []byte {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > pemBytesMax {
		return nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // it is read only
	content, _ := io.ReadAll(io.LimitReader(f, pemBytesMax))
	return textfile.DecodePEM(content)
}
