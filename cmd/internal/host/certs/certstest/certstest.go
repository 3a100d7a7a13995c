package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

// Authority issues certificates.
type Authority struct {
	t        testing.TB
	dir      string
	key      *ecdsa.PrivateKey
	cert     *x509.Certificate
	last     int64 // serial number
	lifetime time.Duration
}

// New creates a CA whose certificates are valid for an hour.
func New(t testing.TB) *Authority { return NewLasting(t, time.Hour) }

// NewLasting creates a CA whose certificates are valid for the given time.
func NewLasting(t testing.TB, lifetime time.Duration) *Authority {
	a := &Authority{t: t, dir: t.TempDir(), last: 1, lifetime: lifetime}
	a.key = newKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"}, NotAfter: time.Now().Add(a.lifetime),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der := a.sign(template, template, &a.key.PublicKey)
	var err error
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	a.write("ca.pem", "CERTIFICATE", der)
	return a
}

// Pool holds the authority's own certificate.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// Issue writes a new certificate and key, replacing any of that name, and returns the files and the
// serial number.
func (a *Authority) Issue(name string) (f certs.Files, serial int64) {
	return a.IssueFor(name, "localhost")
}

// IssueFor writes a new certificate and key like Issue, but for a host other than localhost.
func (a *Authority) IssueFor(name, host string) (f certs.Files, serial int64) {
	a.last++
	key := newKey(a.t)
	der := a.sign(&x509.Certificate{
		SerialNumber: big.NewInt(a.last), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(a.lifetime),
		DNSNames: []string{host},
	}, a.cert, &key.PublicKey)
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	return certs.Files{
		Cert: a.write(name+".pem", "CERTIFICATE", der),
		Key:  a.write(name+".key", "EC PRIVATE KEY", keyDER),
		CA:   filepath.Join(a.dir, "ca.pem"),
	}, a.last
}

func (a *Authority) sign(template, parent *x509.Certificate, key *ecdsa.PublicKey) []byte {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return der
}

func (a *Authority) write(name, kind string, der []byte) string {
	path := filepath.Join(a.dir, name)
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return path
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
