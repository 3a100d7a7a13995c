package pairing

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/internal/platform"
)

// secretName is the TLS server name by which a caller asks for the key of the sites' secret. It is never resolved.
const secretName = "sites.understudy.invalid"

// Secret is the key that every node of the declared sites derives from one secret. It identifies a node that has no
// data, and so no key of its own. It signs the keys of the others, which is how any number of sites trust each other.
type Secret struct {
	now atomic.Pointer[derived]
}

// derived has the keys of one call of Use, and remembers their work.
type derived struct {
	keys    []*tls.Certificate // the node presents the first, and accepts any
	earlier []*tls.Certificate // those of the previous call

	signed   sync.Map // the result of sign, by its argument
	verified sync.Map // has the keys for which hasSigned has held
}

// NewSecret returns a Secret after Use.
func NewSecret(texts []string) (*Secret, error) {
	s := new(Secret)
	return s, s.Use(texts)
}

// Use derives the keys of a secret, or of two during a rotation. The texts must be random, because any caller can learn a
// public key and test guesses.
func (s *Secret) Use(texts []string) error {
	next := new(derived)
	for _, text := range texts {
		seed := sha256.Sum256([]byte("understudy-sites\x00" + text))
		key := ed25519.NewKeyFromSeed(seed[:])
		cert, err := newCertificate(key, key)
		if err != nil {
			return err
		}
		next.keys = append(next.keys, cert)
	}
	if was := s.now.Load(); was != nil {
		next.earlier = was.keys
	}
	s.now.Store(next)
	return nil
}

func (s *Secret) certificate() *tls.Certificate { return s.now.Load().keys[0] }

// accepts reports whether the other end of a connection has the secret's own key.
func (s *Secret) accepts(c *tls.ConnectionState) bool {
	key := peerKey(c)
	return slices.ContainsFunc(s.now.Load().keys, func(k *tls.Certificate) bool { return digest(k.Leaf.RawSubjectPublicKeyInfo) == key })
}

// sign returns a node's certificate with the secret's signature. A site that has pinned the key ignores that.
func (s *Secret) sign(own *tls.Certificate) (*tls.Certificate, error) {
	d := s.now.Load()
	if cert, ok := d.signed.Load(own); ok {
		return cert.(*tls.Certificate), nil
	}
	cert, err := newCertificate(own.PrivateKey.(crypto.Signer), d.keys[0].PrivateKey.(crypto.Signer))
	if err == nil {
		d.signed.Store(own, cert)
	}
	return cert, err
}

// hasSigned reports whether the other end of a connection has a key that the secret has signed. s may be nil.
func (s *Secret) hasSigned(c *tls.ConnectionState) bool {
	key := peerKey(c)
	if s == nil || key == "" {
		return false
	}
	d := s.now.Load()
	_, known := d.verified.Load(key)
	if !known && isSignedBy(c, d.keys) {
		d.verified.Store(key, true)
		return true
	}
	return known
}

// hadSigned reports whether only a secret that was just replaced has signed that key. s may be nil.
func (s *Secret) hadSigned(c *tls.ConnectionState) bool {
	return s != nil && peerKey(c) != "" && !s.hasSigned(c) && isSignedBy(c, s.now.Load().earlier)
}

func isSignedBy(c *tls.ConnectionState, signers []*tls.Certificate) bool {
	peer := c.PeerCertificates[0]
	return slices.ContainsFunc(signers, func(signer *tls.Certificate) bool {
		return signer.Leaf.CheckSignature(peer.SignatureAlgorithm, peer.RawTBSCertificate, peer.Signature) == nil
	})
}

// ServerTLS returns the configuration of a port that answers only such nodes. Its handler must call IsProvedBy.
func (s *Secret) ServerTLS() *tls.Config {
	secure := new(Keyring).serverTLS()
	secure.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.certificate(), nil }
	return secure
}

// IsProvedBy reports whether the caller of a request knows the secret. s may be nil.
func (s *Secret) IsProvedBy(r *http.Request) bool { return s != nil && s.accepts(r.TLS) }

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
	return k.certificate()
}
