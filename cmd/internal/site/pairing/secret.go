package pairing

import (
	"crypto/sha256"
	"crypto/tls"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/internal/platform"
)

// secretName is the TLS server name by which a caller asks for the key of the sites' secret. It is never resolved.
const secretName = "sites.understudy.invalid"

// Secret is the key that every node of the declared sites derives from one secret. It identifies a node that has no
// data, and so no pinned key.
type Secret struct {
	keys atomic.Pointer[[]*Keyring] // the node presents the first, and accepts any
}

// NewSecret returns a Secret after Use.
func NewSecret(texts []string) (*Secret, error) {
	s := new(Secret)
	return s, s.Use(texts)
}

// Use derives the keys of a secret, or of two during a rotation. The texts must be random, because any caller can learn a
// public key and test guesses.
func (s *Secret) Use(texts []string) error {
	var keys []*Keyring
	for _, text := range texts {
		k, seed := new(Keyring), sha256.Sum256([]byte("understudy-sites\x00"+text))
		if err := k.certify(seed[:]); err != nil {
			return err
		}
		keys = append(keys, k)
	}
	s.keys.Store(&keys)
	return nil
}

func (s *Secret) certificate() *tls.Certificate { return (*s.keys.Load())[0].cert.Load() }

func (s *Secret) accepts(key string) bool {
	return slices.ContainsFunc(*s.keys.Load(), func(k *Keyring) bool { return k.key() == key })
}

// ServerTLS returns the configuration of a port that answers only such nodes. Its handler must call IsProvedBy.
func (s *Secret) ServerTLS() *tls.Config {
	secure := new(Keyring).serverTLS()
	secure.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.certificate(), nil }
	return secure
}

// IsProvedBy reports whether the caller of a request knows the secret. s may be nil.
func (s *Secret) IsProvedBy(r *http.Request) bool { return s != nil && s.accepts(peerKey(r.TLS)) }

// Client returns a client for the link ports of nodes that know the secret.
func (s *Secret) Client(host platform.Host) *http.Client {
	secure := new(Keyring).clientTLS(s.accepts)
	secure.ServerName = secretName
	secure.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.certificate(), nil }
	c := newClient(host, secure)
	c.Timeout = 0 // each request has its own
	return c
}

// UseSecret makes the link port answer the nodes that know a secret. It must precede the first connection.
func (k *Keyring) UseSecret(s *Secret) { k.secret = s }

// EnsureKey gives the node its key, with which the Service opens the link port.
func (k *Keyring) EnsureKey() error { return k.update(func(*stored) {}) }

// certificateFor returns the certificate that a caller asks for.
func (k *Keyring) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if hello.ServerName == secretName && k.secret != nil {
		return k.secret.certificate(), nil
	}
	return k.cert.Load(), nil
}
