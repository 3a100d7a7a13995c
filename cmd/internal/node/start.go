package node

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/descriptors"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/alarms"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// startOnce is Start with the data as it is.
func startOnce(ctx context.Context, o Options) (_ *Node, failure error) {
	dir, err := datadir.Open(o.FS, o.Config.Data, o.program())
	if err != nil {
		return nil, err
	}
	makeRoomToStart(&o, dir)
	if err := dir.PrepareToWrite(); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if err := checkPeerPort(&o.Config, dir); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	o.damage = damage.NewRegistry(o.Logger)
	if err := scrub.Prepare(dir, o.damage); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if o.Opened != nil {
		o.Opened()
	}
	host, closeDialer := dialer.On(o.host())
	defer closeDialer()
	ctx, stopReporting := rejoin.ReportProgress(ctx, host, dir, o.Config, o.Logger)
	defer stopReporting()
	ctx, stopWatching := rejoin.WatchPrimary(ctx, host, dir, o.Config, o.Logger)
	defer func() {
		stopWatching()
		if cause := context.Cause(ctx); failure != nil && errors.Is(cause, rejoin.ErrRedirected) {
			failure = cause
		}
	}()
	rejoined, err := prepareRejoin(ctx, host, &o, dir)
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	n := newNode(o, dir)
	n.rejoined, n.answers = rejoined, o.sites
	if err := n.take(ctx, n.startSteps(ctx)); err != nil {
		return nil, err
	}
	return n, nil
}

// newNode returns a node whose plan is to run alone, under the identity of its directory.
func newNode(o Options, dir *datadir.Dir) *Node {
	if o.Live == nil {
		o.Live = config.Fixed(o.Config)
	}
	o.damage = cmp.Or(o.damage, damage.NewRegistry(o.Logger))
	n := &Node{
		o:      o,
		cfg:    o.Config,
		dir:    dir,
		space:  alarms.NewDiskAccount(dir, o.Gauges, o.Config.Alarms()),
		limits: new(limits.Tally),
		shares: descriptors.Of(listener.FilesMax()),
		met:    make(chan struct{}),
		ready:  make(chan struct{}),
	}
	known := dir.Identity()
	n.plan = startup.Alone(cmp.Or(known.NodeID, n.cfg.NodeID), n.cfg.Peer, cmp.Or(known.Groups, n.cfg.Groups))
	n.givingWay = make(chan struct{})
	n.restart = sync.OnceFunc(func() { close(n.givingWay) })
	n.onClose(dir.Close)
	n.log = panics.Recording(n.limits.Recording(n.newReports(o.Logger)))
	n.o.Logger = n.log
	n.metrics = telemetry.NewMetrics(n.log)
	n.metrics.WatchReports(n.reports.Counts)
	n.runner = task.NewRunner(n.log, o.TaskFallback)
	n.openDialer()
	n.linkHost = n.o.host().Until(n.runner.Context())
	n.Control = &Control{n: n, suspending: make(chan struct{})}
	n.loader = &loader{cfg: &n.cfg, plan: &n.plan, dir: dir, log: n.log}
	return n
}

// openDialer makes all connections of the node's host share the addresses that DNS has given.
func (n *Node) openDialer() {
	host, closeDialer := dialer.On(n.o.host())
	n.o.Network = host.Network
	n.onClose(func() error {
		closeDialer()
		return nil
	})
}

// step is one step of the start. It uses only the results of earlier steps, and passes everything
// that it opens to onClose.
type step func() error

// startSteps returns all steps that start a node. The steps that check the settings come before
// those that change the data directory.
func (n *Node) startSteps(ctx context.Context) []step {
	return []step{
		n.depart,
		n.leaveUnformed,
		n.takePeerSecret,
		n.checkRabbitMQ,
		n.openKeys,
		n.decide, // so far without answers
		n.listen,
		n.loader.takeDefinitions,
		n.takePassword,
		n.takeSitesSecret,
		n.checkLDAP,
		n.prepareAuthHTTP,
		n.prepareDiscovery,
		func() error { return n.findPlace(ctx) },
		func() error { return n.fetchSeed(ctx) },
		n.claim,
		n.requireUsableData,
		n.forgetSearch,
		n.loader.keepDefinitions,
		n.openAudit,
		n.openTracing,
		n.openGroups,
		n.openScrub,
		n.openBroker,
		n.openSite,
		n.openTrail,
		n.openLogins,
		n.openClients,
		n.openBridges,
		n.openRejoin,
		n.openErasure,
		n.openSettings,
		n.openManagement,
		n.openDeclared,
		n.openSupport,
		n.connect,
		func() error { return n.installSeed(ctx) },
		n.planStocktaking,
		func() error { return n.startRaft(n.plan.Peer) },
		n.attachDiscovery,
		n.startSite,
		n.connectBackups,
		n.serveAdmin,
		n.startTasks,
	}
}

// offlineSteps returns the steps that prepare a node to run its Raft groups, without ports or
// tasks.
func (n *Node) offlineSteps(ctx context.Context) []step {
	return []step{
		n.claim,
		n.openGroups,
		n.openBroker,
		n.openSite,
		n.openLogins,
		n.openClients,
		n.openBridges,
		n.openSettings,
		n.openManagement,
		n.connect,
		func() error { return n.installSeed(ctx) },
	}
}

// take runs steps of the node's start in order. If one fails, it closes the node.
func (n *Node) take(ctx context.Context, steps []step) error {
	for _, next := range steps {
		if err := next(); err != nil {
			return errors.Join(err, n.close(ctx))
		}
	}
	return nil
}

// connect registers the callbacks by which the node's components call those that were created after
// them. No entry has been applied yet, and no client or node has been admitted.
func (n *Node) connect() error {
	n.groups.Connect(effects{n, n.reports})
	n.reports.Connect(n.reports)
	n.accounts.Connect(n.identities, n.accessChanged)
	n.broker.SetHooks(session.Hooks{
		Admit:     n.site.Admit,
		Enter:     n.site.Enter,
		Withheld:  n.gate.Withheld,
		Pull:      n.pulls.Before,
		Fragments: n.fragments,

		StandbyHas: n.gate.StandbyHas,
	})
	n.drain.Connect(n.clients)
	n.mover.Connect(n.drain, n.management.Contacts, n.streams, n.site)
	n.site.Connect(n.clients, n.management.Health)
	n.bridges.Connect(n.management)
	return nil
}
