package node

import (
	"context"
	"net"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/cmd/internal/node/bridging"
)

// A bridge runs on the leader of its vhost's group. It reaches this cluster through a connection
// within the process, which logs in as the bridge's owner without a password.

func (n *Node) openBridges() error {
	guard, err := bridge.NewGuard(n.cfg.BridgeHostList())
	if err != nil {
		return err // config.Validate has checked the list
	}
	guard.UseNetwork(n.o.host())
	n.bridges = bridge.New(bridge.Options{
		Guard:   guard,
		Rights:  n.bridgeRights(),
		Known:   n.newBridgeFinder().Known,
		Look:    bridging.Look(lookups.Vhosts{Groups: n.groups, Home: n.VhostHome}, n.fragments),
		Here:    n.enter,
		Cluster: n.ClusterID,
		Migrate: func(ctx context.Context, job bridge.MigrationJob) error { return n.migrations.Run(ctx, job) },
		Logger:  n.log,

		Predeclared: n.cfg.ShovelPredeclared,
	})
	return nil
}

func (n *Node) newBridgeFinder() *bridging.Finder {
	return bridging.NewFinder(bridging.Options{
		Groups:          n.groups,
		ReadyIn:         func(group uint64) error { return n.readyIn([]uint64{group}) },
		VhostHome:       n.VhostHome,
		IsAdministrator: n.accounts.OwnerAdministers,
	})
}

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
