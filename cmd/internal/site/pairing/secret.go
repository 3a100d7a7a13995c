package pairing

import (
	"crypto/sha256"
	"crypto/tls"
	"net/http"

	"github.com/understudy-mq/understudy/internal/platform"
)

// secretName is the TLS server name by which a caller asks for the key of the sites' secret. It is never resolved.
const secretName = "sites.understudy.invalid"

// Secret is the key that every node of the declared sites derives from one secret. It identifies a node that has no
// data, and so no pinned key.
type Secret struct{ keys Keyring }

// NewSecret derives the key. The text must be random, because any caller can learn the public key and test guesses.
func NewSecret(text string) (*Secret, error) {
	s := new(Secret)
	seed := sha256.Sum256([]byte("understudy-sites\x00" + text))
	return s, s.keys.certify(seed[:])
}

// ServerTLS returns the configuration of a port that answers only such nodes. Its handler must call IsProvedBy.
func (s *Secret) ServerTLS() *tls.Config { return s.keys.serverTLS() }

// IsProvedBy reports whether the caller of a request knows the secret. s may be nil.
func (s *Secret) IsProvedBy(r *http.Request) bool { return s != nil && peerKey(r.TLS) == s.keys.key() }

// Client returns a client for the link ports of nodes that know the secret.
func (s *Secret) Client(host platform.Host) *http.Client {
	secure := s.keys.clientTLS(func(key string) bool { return key == s.keys.key() })
	secure.ServerName = secretName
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
		return k.secret.keys.cert.Load(), nil
	}
	return k.cert.Load(), nil
}
