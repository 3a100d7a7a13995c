//go:build interop

package soak

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// certificates are a CA, and the certificate that all nodes use.
type certificates struct {
	caFile   string
	nodeFile string      // has the key too, so that both change at once
	client   *tls.Config // trusts the CA
	serial   int64       // of the certificate in nodeFile
	ca       *x509.Certificate
	caKey    *ecdsa.PrivateKey
}

func newCertificates(t *testing.T) *certificates {
	dir := t.TempDir()
	c := &certificates{
		caFile:   filepath.Join(dir, "ca.pem"),
		nodeFile: filepath.Join(dir, "node.pem"),
		client:   &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()},
		ca:       &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true},
		caKey:    newKey(t),
	}
	text := c.sign(t, c.ca, c.caKey)
	c.client.RootCAs.AppendCertsFromPEM(text)
	must(t, os.WriteFile(c.caFile, text, 0o600))
	c.renew(t)
	return c
}

// renew replaces the nodes' certificate and key.
func (c *certificates) renew(t *testing.T) {
	key := newKey(t)
	text := c.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, key)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	must(t, os.WriteFile(c.nodeFile+".new", text, 0o600))
	must(t, os.Rename(c.nodeFile+".new", c.nodeFile))
}

func (c *certificates) sign(t *testing.T, template *x509.Certificate, key *ecdsa.PrivateKey) []byte {
	c.serial++
	template.SerialNumber = big.NewInt(c.serial)
	template.NotAfter = time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, c.ca, key.Public(), c.caKey)
	must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	return key
}
