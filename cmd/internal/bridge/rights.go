package bridge

import (
	"fmt"
	"net"
	"slices"
)

// guest is the user of a URI without credentials, and of SASL ANONYMOUS. Brokers admit it from
// their own machine only.
const guest = "guest"

// Rights keep a bridge from using authority that the node has and the bridge's owner lacks: the
// node's loopback address and its private keys.
type Rights struct {
	IsAdministrator func(user string) bool
	// LoopbackUsers may log in to this cluster only from a node's own machine.
	LoopbackUsers []string
	// IsOwnPort reports whether a node of this cluster serves clients on a port.
	IsOwnPort func(port int) bool
}

// checkKeyFiles refuses a client certificate from the node's disk unless an administrator owns the
// bridge.
func (r *Rights) checkKeyFiles(p place, owner string) error {
	if r == nil || p.certFile == "" || r.IsAdministrator(owner) {
		return nil
	}
	return fmt.Errorf("certfile uses a private key of the node, and user '%s' is not an administrator: have an administrator create this bridge", owner)
}

// checkLogin refuses a login over loopback as a user that is restricted to loopback, unless that
// user owns the bridge. Administrators may log in so to other brokers on the machine.
func (r *Rights) checkLogin(p place, owner string, peer net.Addr) error {
	at, isTCP := peer.(*net.TCPAddr)
	if r == nil || !isTCP || (!at.IP.IsLoopback() && !at.IP.IsUnspecified()) {
		return nil
	}
	user, _ := p.login(owner)
	switch p.mechanism() {
	case mechanismAnonymous:
		user = guest
	case mechanismExternal:
		if len(p.mechanisms) == 1 {
			return nil // the certificate names the user, and checkKeyFiles has allowed its use
		}
	}
	own := r.IsOwnPort(at.Port)
	restricted := slices.Contains(r.LoopbackUsers, user) || (!own && user == guest)
	if !restricted || user == owner || (!own && r.IsAdministrator(owner)) {
		return nil
	}
	return fmt.Errorf("user '%s' may log in only from the broker's own host, and a bridge of user '%s' may not log in as that user: "+
		"name another user in the URI, or use amqp:///VHOST for this cluster", user, owner)
}
