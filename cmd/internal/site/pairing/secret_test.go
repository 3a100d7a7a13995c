package pairing

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func keyringWith(t *testing.T, secrets ...string) *Keyring {
	t.Helper()
	k := keyring(t)
	if len(secrets) > 0 {
		k.UseSecret(new(Secret))
		k.use(t, secrets...)
	}
	return k
}

func (k *Keyring) use(t *testing.T, secrets ...string) {
	t.Helper()
	if err := k.secret.Use(secrets); err != nil {
		t.Fatal(err)
	}
}

// connection returns what the other end of a new connection sees of a node.
func (k *Keyring) connection(t *testing.T) *tls.ConnectionState {
	t.Helper()
	cert, err := k.certificate()
	if err != nil {
		t.Fatal(err)
	}
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert.Leaf}}
}

func TestOnlyTheSameSecretMakesAKeyTrustedWithoutAPin(t *testing.T) {
	node := keyringWith(t, "ours")
	for name, c := range map[string]struct {
		server, caller *Keyring
		trusted        bool
	}{
		"the same secret":          {node, keyringWith(t, "ours"), true},
		"one that is being added":  {keyringWith(t, "other", "ours"), node, true},
		"another secret":           {node, keyringWith(t, "other"), false},
		"a caller without secrets": {node, keyringWith(t), false},
		"a node without secrets":   {keyringWith(t), node, false},
	} {
		if c.server.trusts(c.caller.connection(t)) != c.trusted {
			t.Errorf("%s: want trusted %t", name, c.trusted)
		}
	}
}

func TestARotationEndsTheTrustInOpenConnections(t *testing.T) {
	node, caller := keyringWith(t, "new", "old"), keyringWith(t, "old")
	open := caller.connection(t)
	if !node.trusts(open) {
		t.Fatal("the old secret is refused during the rotation")
	}
	node.use(t, "new")
	if node.trusts(open) || !node.secret.hadSigned(open) {
		t.Error("the connection is still trusted, or would be refused permanently")
	}
	caller.use(t, "new")
	if !node.trusts(caller.connection(t)) {
		t.Error("the next connection is refused")
	}
}

func TestARevokedKeyIsRefusedDespiteTheSecret(t *testing.T) {
	node, former := keyringWith(t, "ours"), keyringWith(t, "ours")
	node.pin(t, 1, former)
	revoked := revoke(node.Pair().Other)
	for _, other := range []api.PairSite{revoked, {Epoch: revoked.Epoch}} { // a node of the previous release drops the list
		if err := node.Adopt(api.Pair{Other: other}); err != nil || node.trusts(former.connection(t)) {
			t.Errorf("the former partner is trusted after %+v (error: %v)", other, err)
		}
	}
}
