package resume

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// certificate creates a self-signed certificate for a name, and writes it and its key to PEM files.
func certificate(t *testing.T, name string) (own tls.Certificate, cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	pkcs, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	for file, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: pkcs}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if own, err = tls.LoadX509KeyPair(cert, key); err != nil {
		t.Fatal(err)
	}
	return own, cert, key
}

func TestAURLNamesCertificatesAsItDoesForTheLibrary(t *testing.T) {
	own, cert, key := certificate(t, "broker.test")
	clients := x509.NewCertPool()
	clients.AddCert(own.Leaf)
	b := startBroker(t, &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients})
	query := url.Values{"cacertfile": {cert}, "certfile": {cert}, "keyfile": {key}, "server_name_indication": {"broker.test"}}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	s, err := Dial(ctx, Options{URLs: []string{"amqps://" + b.l.Addr().String() + "/?" + query.Encode()}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(ctx); err != nil {
		t.Error(err)
	}
	for _, missing := range []string{"cacertfile", "certfile"} {
		wrong := url.Values{"cacertfile": {cert}, "certfile": {cert}, "keyfile": {key}}
		wrong.Set(missing, "/no/such/file")
		if _, err := Dial(ctx, Options{URLs: []string{"amqps://localhost/?" + wrong.Encode()}}); err == nil ||
			!strings.Contains(err.Error(), missing) {
			t.Errorf("without %s: %v", missing, err)
		}
	}
}

func TestAnnouncedNodesAreTriedWithTheSettingsOfTheFirstURL(t *testing.T) {
	s := &Session{
		o:     Options{URLs: []string{"amqps://u:p%2F@10.0.0.10/v%2F1?auth_mechanism=external&heartbeat=5"}},
		hosts: []string{"10.0.0.10:5671", "10.0.0.1:5671"},
	}
	want := []string{s.o.URLs[0], "amqps://u:p%2F@10.0.0.1:5671/v%2F1?auth_mechanism=external&heartbeat=5"}
	if got := s.addresses(); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestAURLsTimeoutCounts(t *testing.T) {
	o := Options{DialTimeout: 5 * time.Second}
	if got := o.timeout("amqp://h?connection_timeout=1500"); got != 1500*time.Millisecond {
		t.Error(got)
	}
	if got := o.timeout("amqp://h"); got != 5*time.Second {
		t.Error(got)
	}
}
