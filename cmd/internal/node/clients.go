package node

import (
	"context"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// openClients makes the AMQP server; its listeners are served once the node is ready.
func (n *Node) openClients() error {
	balancers, err := n.cfg.Balancers()
	if err != nil {
		return err
	}
	n.announcer = &announcer{
		groups:  n.groups,
		broker:  n.broker,
		log:     n.log,
		ready:   n.Ready,
		hosts:   n.Hosts,
		secure:  n.cfg.AMQP == "",
		pending: make(chan announcement, announcementsMax),
		woken:   task.NewSignal(),
	}
	var delivered func(endpoint.Delivery)
	var injected func(*core.Step) string
	if n.tracer != nil {
		delivered = n.tracer.Delivered
		if n.cfg.TraceInject {
			injected = n.tracer.Context
		}
	}
	holders := &occupancy{groups: n.groups, broker: n.broker, vhostHome: n.VhostHome, drained: n.mover.Drained}
	holders.roll = newRoll(func(ctx context.Context, node uint64, sessions []management.SessionRef) (attached []bool, err error) {
		defer panics.Recover(n.log, panics.Peer, nil)
		return management.Attached(ctx, n.groups.Peers(), node, sessions)
	})
	n.clients = amqp.New(amqp.Options{
		Endpoint: endpoint.Options{
			Attach:          holders.attachClient,
			Identify:        n.logins.Password,
			Refresh:         n.logins.Refresh,
			Certified:       n.certificateLogin(),
			MaxMessageBytes: uint64(n.cfg.MaxMessageBytes),
			Tuning:          n.cfg.Tuning(),
			ReceivedTime:    n.cfg.Timestamps() != session.TimestampsOff,
			Flow:            n.broker.Flow(),
			Product:         n.cfg.Product(),
			Version:         n.o.Version,
			ClusterName:     n.ClusterID,
			Hosts:           func() []string { return append(n.Hosts(), n.site.Failover().StandbyHosts()...) },
			Referrals:       func() []string { return n.site.Referrals() },
			HostsUseTLS:     n.announcer.secure,
			Announce:        n.announcer.announceToQueue,
			Occupied:        holders.occupied,
			OccupiedWait:    holderWaitMax,
			LookFor:         n.look,
			API:             relayAPI(&n.adminHandler, n.accounts),
			Watcher:         n.reports,
			Delivered:       delivered,
			Context:         injected,
			TraceID:         tracing.ID,
		},
		Balancers:      listener.NewBalancers(balancers, n.log),
		ConnectionsMax: n.ClientsMax,
		Logger:         n.log,
	})
	return nil
}

// serveClients starts to accept client connections. Earlier ones have waited in the listen backlog.
func (n *Node) serveClients() {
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
