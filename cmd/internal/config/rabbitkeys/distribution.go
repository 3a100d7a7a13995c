package rabbitkeys

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// The prefixes of the TLS options with which a RabbitMQ node accepts and dials other nodes.
const (
	acceptingTLS = rabbitfile.DistributionTLS + "server."
	diallingTLS  = rabbitfile.DistributionTLS + "client."
)

// peerTLS translates TLS between the nodes. A node presents its server certificate in both
// directions. If RabbitMQ verifies no certificate, TLS only encrypts, which the cookie does here.
//
// It leaves out the configurations with which released versions form a cluster without TLS, because
// an upgraded node must still reach its peers.
func (t *translator) peerTLS() {
	protocol := t.entries[rabbitfile.DistributionProtocol]
	if !strings.HasSuffix(protocol.Value, "_tls") || t.owns("peer-tls-cert", "cluster", "join") || t.ignoresCookie() {
		return
	}
	t.used[protocol.Key] = true
	if !isSet(t.entries[acceptingTLS+"certfile"]) {
		t.report(blocker, protocol, "no certificate was found: name a file with the server's certfile in -ssl_dist_optfile")
		return
	}
	if !t.verifiesPeers() {
		return
	}
	for _, e := range t.entries.Below(rabbitfile.DistributionTLS) {
		if matches("*.password *.verify_fun*", e) {
			t.report(blocker, e, "give the key without a password, and a CA that verifies the nodes without a function")
			return
		}
	}
	accepting := t.get(acceptingTLS + "cacertfile")
	dialling := t.get(diallingTLS + "cacertfile")
	authority := cmp.Or(dialling, accepting)
	if !isSet(authority) || (isSet(accepting) && accepting.Value != authority.Value) {
		t.report(blocker, cmp.Or(authority, protocol), "one CA file verifies the nodes in both directions: name it as both sides' cacertfile")
		return
	}
	t.carry("peer-tls-cert", acceptingTLS+"certfile")
	t.carry("peer-tls-key", acceptingTLS+"keyfile", acceptingTLS+"certfile")
	t.set("peer-tls-ca", authority.Value, authority)
}

// verifiesPeers reports whether either side checks the other's certificate. A client that has a CA
// does so by default.
func (t *translator) verifiesPeers() bool {
	modes := []string{t.get(acceptingTLS + "verify").Value, t.get(diallingTLS + "verify").Value}
	return slices.Contains(modes, "verify_peer") || (modes[1] == "" && isSet(t.entries[diallingTLS+"cacertfile"]))
}
