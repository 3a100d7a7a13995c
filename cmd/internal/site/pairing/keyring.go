package pairing

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Dir is the subdirectory of a data directory that holds the node's private key and the pinned keys
// of both sites. Only its owner can read it.
const (
	Dir  = "link-pair"
	file = Dir + "/keys.json"
)

// serverName is the TLS server name by which a caller asks for the pinned key instead of the
// certificate of --link-tls-cert. It is never resolved.
const serverName = "pair.understudy.invalid"

// stored is the content of the keyring's file.
type stored struct {
	Seed []byte   `json:"private_key"` // the seed of an Ed25519 key
	Pair api.Pair `json:"pair"`
	// Cluster and Groups describe a standby that is forming, and Pending lists the peer addresses of
	// the members that its first node has yet to add.
	Cluster string            `json:"cluster,omitempty"`
	Groups  int               `json:"groups,omitempty"`
	Pending map[uint64]string `json:"pending,omitempty"`
}

// Keyring is a node's link key and the keys that it trusts. A nil Keyring is not paired.
type Keyring struct {
	dir  *datadir.Dir
	mu   sync.Mutex // serializes writes
	now  atomic.Pointer[stored]
	cert atomic.Pointer[tls.Certificate] // self-signed; nil until the node has a key

	secret *Secret // nil without the setting sites
}

// Open reads the keyring of a data directory. It creates nothing.
func Open(dir *datadir.Dir) (*Keyring, error) {
	k, s := &Keyring{dir: dir}, new(stored)
	k.now.Store(s)
	b, err := dir.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return k, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the link keys: %w", err)
	}
	if json.Unmarshal(b, s) != nil || len(s.Seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("%s is damaged: restore it, or replace the node", dir.Path(file))
	}
	return k, k.certify(s.Seed)
}

// OpenFor is Open for a node that has not started, and that may have the setting sites.
func OpenFor(dir *datadir.Dir, cfg *config.Config) (*Keyring, error) {
	k, err := Open(dir)
	if err != nil || cfg.Sites == "" {
		return k, err
	}
	texts, err := cfg.SitesSecrets()
	if err == nil {
		k.secret, err = NewSecret(texts)
	}
	return k, err
}

func (k *Keyring) certify(seed []byte) error {
	key := ed25519.NewKeyFromSeed(seed)
	cert, err := newCertificate(key, key)
	k.cert.Store(cert)
	return err
}

// newCertificate wraps a key in a certificate. Only the key and the signature are ever checked.
func newCertificate(key, signer crypto.Signer) (*tls.Certificate, error) {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: serverName}, NotAfter: time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("make the link certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make the link certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// certificate returns the node's certificate, signed by the sites' secret if it has one.
func (k *Keyring) certificate() (*tls.Certificate, error) {
	own := k.cert.Load()
	if own == nil || k.secret == nil {
		return own, nil
	}
	return k.secret.sign(own)
}

// update changes the file durably. The first call makes the node's key. change must replace the
// slices and maps that it alters.
func (k *Keyring) update(change func(*stored)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	was := k.now.Load()
	next := *was
	if next.Seed == nil {
		next.Seed = make([]byte, ed25519.SeedSize)
		_, _ = rand.Read(next.Seed) // never fails
	}
	change(&next)
	if bytes.Equal(encode(was), encode(next)) {
		return nil
	}
	if err := durable.MakeDir(k.dir.FS(), k.dir.Path(Dir), 0o700); err != nil {
		return fmt.Errorf("save the link keys: %w", err)
	}
	if err := k.dir.Replace(file, encode(next)); err != nil {
		return fmt.Errorf("save the link keys: %w", err)
	}
	k.now.Store(&next)
	if k.hasKey() {
		return nil
	}
	return k.certify(next.Seed)
}

// Adopt merges in the keys and addresses of both sites that another node of this cluster knows.
func (k *Keyring) Adopt(p api.Pair) error {
	return k.update(func(s *stored) { s.Pair = merge(s.Pair, p) })
}

// Pin replaces the key and the link address of a node of this site.
func (k *Keyring) Pin(node api.PairNode) error {
	if node.Key == "" || len(node.Key)+len(node.Address) > nameBytesMax {
		return errors.New("the node's key or link address is malformed")
	}
	return k.update(func(s *stored) { s.Pair.Nodes = with(s.Pair.Nodes, node) })
}

func (k *Keyring) hasKey() bool { return k != nil && k.cert.Load() != nil }

// key returns this node's public key, in the form in which other nodes pin it.
func (k *Keyring) key() string { return digest(k.cert.Load().Leaf.RawSubjectPublicKeyInfo) }

// Pair returns the pinned keys and the link addresses of both sites.
func (k *Keyring) Pair() api.Pair {
	if k == nil {
		return api.Pair{}
	}
	return k.now.Load().Pair
}

// Paired reports whether an invitation has connected this site with another.
func (k *Keyring) Paired() bool { return k.Pair().Other.Epoch > 0 }

// Sources returns the link addresses of the other site.
func (k *Keyring) Sources() []string { return addresses(k.Pair().Other.Nodes) }

// Applies reports whether connections to the other cluster use this node's key. They do not if the
// settings have other credentials for a --link-source that is not the paired site.
func (k *Keyring) Applies(p startup.Primary) bool {
	if k.IsDeclared(p) {
		return true
	}
	other := func(a string) bool { return slices.Contains(k.Sources(), a) }
	return k.Paired() && (len(p.Addresses) == 0 || (p.TokenFile == "" && p.TLS.CA == "") || slices.ContainsFunc(p.Addresses, other))
}

// IsDeclared reports whether the sites' secret is this node's only credential, and so opens every other site.
func (k *Keyring) IsDeclared(p startup.Primary) bool {
	return k != nil && k.secret != nil && p.TokenFile == ""
}

// AddressesOf returns the link addresses of the cluster from which this one replicates, or has replicated. listed has them
// by the list of sites, and may be empty. Among several sites, that cluster need not be the partner.
func (k *Keyring) AddressesOf(p startup.Primary, listed []string) []string {
	partner, configured := k.Sources(), p.Addresses
	isPartner := len(configured) == 0 || slices.ContainsFunc(configured, func(a string) bool { return slices.Contains(partner, a) })
	switch declared := k.IsDeclared(p); {
	case declared && len(listed) > 0:
		return listed
	case declared && !isPartner, !k.Applies(p):
		return configured
	}
	return partner
}

// StandbyID returns the id that was chosen for this cluster when it accepted an invitation. It is
// "" once the cluster has formed.
func (k *Keyring) StandbyID() string {
	if k == nil {
		return ""
	}
	return k.now.Load().Cluster
}

// trusts reports whether the other end of a connection has a pinned key, or one that the sites' secret has signed.
func (k *Keyring) trusts(c *tls.ConnectionState) bool {
	p, key := k.Pair(), peerKey(c)
	return pinned(p.Nodes, key) || pinned(p.Other.Nodes, key) || (!slices.Contains(p.Other.Revoked, key) && k.secret.hasSigned(c))
}

// peerKey returns the public key that the TLS peer has proved to own, in the form in which it is
// pinned, or "".
func peerKey(c *tls.ConnectionState) string {
	if c == nil || len(c.PeerCertificates) == 0 {
		return ""
	}
	return digest(c.PeerCertificates[0].RawSubjectPublicKeyInfo)
}

// ErrUnpinned means that the server has presented a key that this node does not trust.
var ErrUnpinned = errors.New("its key is not pinned: it does not belong to the paired cluster, or has another sites' secret")

// ClientTLS returns the configuration for connections to a link port of either site.
func (k *Keyring) ClientTLS() *tls.Config { return k.clientTLS(k.trusts) }

// clientTLSFor returns the configuration for connections to some nodes.
func (k *Keyring) clientTLSFor(nodes func() []api.PairNode) *tls.Config {
	return k.clientTLS(func(c *tls.ConnectionState) bool { return pinned(nodes(), peerKey(c)) })
}

func (k *Keyring) clientTLS(trusts func(*tls.ConnectionState) bool) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		ServerName:           serverName,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return k.certificate() },
		InsecureSkipVerify:   true, // there is no CA: the key is checked below
		VerifyConnection: func(c tls.ConnectionState) error {
			if !trusts(&c) {
				return ErrUnpinned
			}
			return nil
		},
	}
}

// serverTLS accepts any client key, because a new standby has to present its invitation first. The
// handler checks the key on every request, so unpinning a key also affects open connections.
func (k *Keyring) serverTLS() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		GetCertificate:         k.certificateFor,
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
	}
}
