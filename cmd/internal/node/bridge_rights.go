package node

import (
	"net"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

func (n *Node) bridgeRights() bridge.Rights {
	return bridge.Rights{IsAdministrator: n.accounts.OwnerAdministers, LoopbackUsers: n.cfg.LoopbackUsers(), IsOwnPort: n.isOwnPort}
}

// isOwnPort reports whether this node listens on a port, or another member advertises it to
// clients.
func (n *Node) isOwnPort(port int) bool {
	return slices.ContainsFunc(n.Listeners(), func(l api.Listener) bool { return l.Port == port }) ||
		slices.ContainsFunc(n.Hosts(), func(address string) bool {
			_, advertised := management.HostPort(address)
			return advertised == port
		})
}

// inside is the server's end of a bridge's in-process connection.
type inside struct {
	net.Conn
	from login.Bridge
}

func (c inside) RemoteAddr() net.Addr { return c.from }

// enter opens a bridge's connection to this node, within the process.
func (n *Node) enter(user, vhost, title string) (net.Conn, error) {
	from := login.Bridge{Owner: user, Vhost: vhost, Title: title}
	if _, err := n.logins.Owner(from); err != nil && !identity.IsExternalOwner(user) { // such a bridge has a user in its URIs
		return nil, err
	}
	client, server := net.Pipe()
	n.clients.Take(inside{server, from})
	return client, nil
}
