package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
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
	if err := prepareRejoin(ctx, host, &o, dir); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	n := newNode(o, dir)
	if err := n.take(ctx, n.startSteps(ctx)); err != nil {
		return nil, err
	}
	return n, nil
}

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
	n.loader = &loader{cfg: &n.cfg, dir: dir, log: n.log}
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
		n.takePeerSecret, // findPlace may ask a peer port
		func() error { return n.findPlace(ctx) },
		n.depart,
		n.checkRabbitMQ,
		n.adoptPlan,
		n.listen,
		n.loader.takeDefinitions,
		n.takePassword,
		n.takePeerSecret, // again, because a node that has left its cluster requires the cookie
		n.takeSitesSecret,
		n.checkLDAP,
		n.prepareAuthHTTP,
		func() error { return n.lookForCluster(ctx) },
		func() error { return n.acceptInvitation(ctx) },
		func() error { return n.lookForStandby(ctx) },
		func() error { return n.fetchSeed(ctx) },
		func() error { return n.discover(ctx) },
		func() error { return n.claim(ctx) },
		n.requireUsableData,
		n.finishDiscovery,
		n.loader.keepDefinitions,
		n.openAudit,
		n.openTracing,
		n.openGroups,
		n.openScrub,
		n.openBroker,
		n.openSite,
		n.openLogins,
		n.openClients,
		n.openBridges,
		n.openRejoin,
		n.openSettings,
		n.openManagement,
		n.openDeclared,
		n.openSupport,
		n.connect,
		func() error { return n.installSeed(ctx) },
		n.planStocktaking,
		func() error { return n.startRaft(n.cfg.Peer) },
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
		func() error { return n.claim(ctx) },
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

// claim gives the data directory this node's identity, after joining the cluster if configured.
func (n *Node) claim(ctx context.Context) error {
	seed := n.seed
	want := datadir.Identity{NodeID: n.cfg.NodeID, Groups: n.cfg.Groups}
	switch known := n.dir.Identity(); {
	case n.invited != nil:
		want.Groups = n.invited.Groups
		want.ClusterID = n.invited.ID
		want.Joined = true
	case n.found.ID != 0:
		want.Groups = n.found.Groups
		want.ClusterID = n.found.Cluster
		want.Joined = true
	case n.dir.Fresh() && n.cfg.Join != "":
		cluster, err := n.join(ctx)
		if err != nil && n.secret != nil && ctx.Err() == nil { // the site's cluster may have changed
			return fmt.Errorf("%w: %w", errRoleLost, err)
		}
		if err != nil {
			return err
		}
		want.NodeID = n.cfg.NodeID // the successor of a removed node has a new id now
		want.Groups = cluster.Groups
		want.ClusterID = cluster.ID
		want.Joined = true
	case seed != nil: // a standby has its primary's number of groups
		n.seeded = len(seed.Seed.Files)
		want.Groups = len(seed.Seed.Files) - 1
		want.ClusterID = seed.Standby
		if !n.dir.Fresh() { // a rejoin claims the directory before the snapshot arrives
			if err := n.dir.SetGroups(want.Groups); err != nil {
				return err
			}
		}
	case known.Joined, known.JoinedBefore: // the cluster's number of groups overrides the setting
		want.Groups = known.Groups
	}
	n.founding = n.dir.Fresh() && !n.founded && !want.Joined && seed == nil && !n.cfg.Standby
	if err := n.requireRole(); err != nil {
		return err
	}
	want.Provisional = n.founding && n.plan != nil && (n.plan.Size > 1 || n.found.Unlisted)
	n.filling.Joined = n.dir.Fresh() && want.Joined
	want.Balance = balanceNewClusters && !want.Joined
	return n.dir.Claim(want)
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
