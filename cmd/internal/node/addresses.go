package node

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/sitemap"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// recordAddress records this node's client address and feature level in the system group. A standby
// does so too, because the primary redirects clients there after a switchover.
func (n *Node) recordAddress(ctx context.Context) {
	select {
	case <-n.met:
	case <-ctx.Done():
		return
	}
	own := core.NodeAddress{Node: n.plan.Node, Address: n.ClientAddress(), Level: n.levels.Reads()}
	known := func() bool { return slices.Contains(n.groups.Addresses(), own) }
	if known() {
		return
	}
	cmd := &entry.NodeAddress{Cluster: n.ClusterID(), Node: own.Node, Address: own.Address, Level: own.Level}
	if err := n.groups.CommitLocal(ctx, groups.System, cmd, known); err != nil {
		n.log.Debug("cannot record this node's address and feature level", "error", err)
	}
}

// correctPeerAddress records the configured peer address if this node is the only voter and its
// recorded address differs, as after a restore. With more voters the difference is reported as a
// health problem.
func (n *Node) correctPeerAddress(ctx context.Context) {
	select {
	case <-n.met:
	case <-ctx.Done():
		return
	}
	want := n.plan.Address()
	if host, port := management.HostPort(want); host == "" || port == 0 || net.ParseIP(host).IsUnspecified() {
		return // no other node could dial it
	}
	for _, s := range n.groups.Statuses() {
		if was := s.Addresses[n.plan.Node]; was != want && slices.Equal(s.Voters, []uint64{n.plan.Node}) {
			if err := n.groups.Node().Readdress(ctx, want); err == nil {
				n.log.Info("corrected this node's recorded peer address", "from", was, "to", want)
			} else if ctx.Err() == nil {
				n.log.Warn("cannot correct this node's recorded peer address", "recorded", was, "error", err)
			}
			return
		}
	}
}

// ClientAddress returns the address that is advertised to clients: the configured one, or else that
// of the first AMQP listener, which has TLS only if the plain port is off. A wildcard host is
// replaced by the host of the peer address.
func (n *Node) ClientAddress() string {
	if n.cfg.AMQPAdvertise != "" {
		return n.cfg.AMQPAdvertise
	}
	return listenAddress(n, protocolAMQP, protocolAMQPS)
}

// listenAddress returns the address at which clients reach the first listener with one of the protocols, or "".
func listenAddress(n *Node, protocols ...string) string {
	host, _ := management.HostPort(n.plan.Peer)
	if n.plan.Discovery != nil {
		host, _ = management.HostPort(n.plan.Address())
	}
	for _, l := range n.listeners {
		if !slices.Contains(protocols, l.protocol) {
			continue
		}
		own, port := management.HostPort(l.Addr().String())
		if n.cfg.AMQPAdvertise != "" {
			host, _ = management.HostPort(n.cfg.AMQPAdvertise)
		} else if ip := net.ParseIP(own); ip != nil && !ip.IsUnspecified() {
			host = own
		}
		return net.JoinHostPort(host, strconv.Itoa(port))
	}
	return ""
}

func newSitemap(n *Node) *sitemap.Service {
	advertised := func(hosts ...string) wire.ClientAddresses {
		if n.cfg.AMQP == "" {
			return wire.ClientAddresses{Secure: hosts}
		}
		return wire.ClientAddresses{Plain: hosts}
	}
	return sitemap.New(sitemap.Options{
		Groups: n.groups,
		Node: func() wire.ClientAddresses {
			own := advertised(n.ClientAddress())
			if secure := listenAddress(n, protocolAMQPS); own.Secure == nil && secure != "" {
				own.Secure = []string{secure}
			}
			return own
		},
		Referrals: func() wire.ClientAddresses { return advertised(n.site.Referrals()...) },
		Standbys:  func() sitemap.Positions { return n.site.StandbyPositions() },
	})
}

func (n *Node) addresses() map[uint64]string {
	known := map[uint64]string{}
	for _, a := range n.groups.Addresses() {
		known[a.Node] = a.Address
	}
	return known
}

// Hosts are the addresses of the cluster's nodes for clients, this node's first. Draining nodes are
// left out.
func (n *Node) Hosts() []string {
	known := n.addresses()
	var hosts []string
	add := func(id uint64) {
		if known[id] != "" && !n.mover.Draining(id) {
			hosts = append(hosts, known[id])
		}
	}
	add(n.plan.Node)
	for _, id := range n.groups.Members() {
		if id != n.plan.Node {
			add(id)
		}
	}
	return hosts
}

// otherSites returns the addresses of the other sites' nodes for clients.
func (n *Node) otherSites() []string {
	members := slices.Collect(maps.Values(n.addresses()))
	return slices.DeleteFunc(n.sitemap.Others(n.cfg.AMQP == ""), func(address string) bool { return slices.Contains(members, address) })
}

// announcedHosts is the list that every protocol gives its clients: Hosts, and then the other sites.
func (n *Node) announcedHosts() []string { return append(n.Hosts(), n.otherSites()...) }
