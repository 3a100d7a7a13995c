package node

import (
	"context"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/announce"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/occupancy"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/cmd/internal/site/visitors"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// openClients makes the AMQP server; its listeners are served once the node is ready.
func (n *Node) openClients() error {
	balancers, err := n.cfg.Balancers()
	if err != nil {
		return err
	}
	secure := n.cfg.AMQP == ""
	n.announcer = announce.New(announce.Options{
		Groups: n.groups,
		Broker: n.broker,
		Logger: n.log,
		Ready:  n.Ready,
		Hosts:  n.announcedHosts,
		Secure: secure,
	})
	var delivered func(endpoint.Delivery)
	var streamed func(string, string, message.Numbered) *core.Step
	var injected func(*core.Step) string
	if n.tracer != nil {
		delivered = n.tracer.Delivered
		streamed = n.traceStreamed
		if n.cfg.TraceInject {
			injected = n.tracer.Context
		}
	}
	holders := occupancy.New(occupancy.Options{
		Groups:    n.groups,
		Broker:    n.broker,
		Logger:    n.log,
		VhostHome: n.VhostHome,
		Drained:   n.mover.Drained,
	})
	n.clients = amqp.New(amqp.Options{
		TLSHandshakeTimeout: time.Duration(n.cfg.TLSHandshakeTimeout) * time.Second,
		Endpoint: endpoint.Options{
			HandshakeTimeout: time.Duration(n.cfg.HandshakeTimeout) * time.Second,

			Attach:          holders.Attach,
			Identify:        n.logins.Password,
			Refresh:         n.logins.Refresh,
			Certified:       n.certificateLogin(),
			MaxMessageBytes: uint64(n.o.Live.Now().MaxMessageBytes),
			Tuning:          n.cfg.Tuning(),
			ReceivedTime:    n.cfg.Timestamps() != session.TimestampsOff,
			Flow:            n.broker.Flow(),
			Product:         n.cfg.Product(),
			Version:         n.o.Version,
			ClusterName:     n.ClusterID,
			Hosts:           n.announcedHosts,
			HasOtherSite:    func() bool { return len(n.otherSites()) > 0 },
			Referrals:       func() []string { return n.site.Referrals() },
			SiteHosts:       n.sitemap.Hosts,
			Replicated:      n.sitemap.Replicated,
			Slow:            func() bool { return n.avoided(n.plan.Node) },
			Unavailable:     n.unavailable,
			Deployment:      n.sitemap.Deployment,
			Ticket: func(text string, peer net.Addr) (*auth.Identity, error) {
				return n.logins.Ticket(text, peer, holders.Stub)
			},
			HostsUseTLS:  secure,
			Announce:     n.announcer.ToQueue,
			Occupied:     holders.Occupied,
			OccupiedWait: occupancy.WaitMax,
			DefaultVhost: n.cfg.DefaultVhost,
			API:          relayAPI(&n.adminHandler, n.accounts),
			Watcher:      clientWatcher{n.reports, n.site.Visitors()},
			Reached:      n.site.Visitors().Reported,
			Pass:         n.site.Visitors().Pass,
			Delivered:    delivered,
			Streamed:     streamed,
			Context:      injected,
			TraceID:      tracing.ID,
			LookFor: func(input func() uint64, failed func(error)) endpoint.Look {
				return n.lookups.ForConnection(n.fragments, input, failed)
			},
		},
		Balancers:      listener.NewBalancers(balancers, n.log),
		Lap:            n.o.Lap,
		TurnsAway:      n.site.TurnsAway,
		ConnectionsMax: n.ClientsMax,
		Logger:         n.log,
	})
	return nil
}

// clientWatcher reports connections, and remembers the hosts of those that had no sidecar.
type clientWatcher struct {
	endpoint.Watcher
	visitors *visitors.Book
}

// Closed implements endpoint.Watcher.
func (w clientWatcher) Closed(c endpoint.Info) {
	if !c.Exact {
		w.visitors.Left(c.Peer)
	}
	w.Watcher.Closed(c)
}

// serveClients starts to accept client connections. Earlier ones have waited in the accept queue.
func (n *Node) serveClients() {
	n.settings.AdoptRules() // a connection keeps its limits
	for _, l := range n.listeners {
		kind, ok := api.ClientPortOf(l.protocol)
		if !ok {
			continue
		}
		n.runner.Start(task.Once(l.protocol+" port", panics.Connection, func(ctx context.Context) {
			if err := n.clients.ServePort(ctx, l.Listener, n.clientPort(kind)); err != nil {
				n.o.Fatal(err)
			}
		}))
	}
}

// VhostHome returns the id and groups of a vhost. It returns false if the vhost is unknown or the
// cluster is still forming.
func (n *Node) VhostHome(name string) (session.Home, bool) {
	v, ok := n.accounts.Vhost(name)
	return session.Home{ID: v.ID, Group: v.Group, Fragments: v.Fragments}, ok && (n.formed.Load() || n.groups.IsStandby())
}

// readableHome returns a vhost's id and a group for reads of its topology, which any fragment can
// answer.
func (n *Node) readableHome(name string) (session.Home, bool) {
	home, ok := n.VhostHome(name)
	return fragments.Readable(n.groups, home), ok
}

// unavailable reports whether the node would refuse every client.
func (n *Node) unavailable() bool {
	return n.Stopping() || n.mover.Drained() != nil || n.site.RefusesAll()
}
