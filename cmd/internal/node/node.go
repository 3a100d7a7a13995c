package node

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/signin"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/descriptors"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/cmd/internal/site/drill"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/gate"
)

// firstVhost is the only vhost of data directories from before vhosts were registered.
const firstVhost = "/"

// Options configure Start.
type Options struct {
	Config  config.Config
	Version string
	Logger  *slog.Logger
	// FS is the file system of the data directory, the token files and the invitation; nil is the
	// operating system's.
	FS vfs.FS
	// Network carries the node's connections; nil is the operating system's.
	Network platform.Network
	// Boot identifies the host's current boot: see replication.Options.Boot.
	Boot string
	// Opened is called once the data directory is locked and its keys are accepted. May be nil.
	Opened func()
	// Gauges measure memory and disk; nil measures the host.
	Gauges alarm.Gauges
	// MemoryLimitChanged is called when an administrator sets the memory alarm's limit. May be nil.
	MemoryLimitChanged func(bytes uint64)
	// Fatal ends the process, for example after a failed fsync.
	Fatal func(error)
	// Newer adds to the feature level that the node supports. Tests use it to simulate a newer
	// version.
	Newer uint64
	// Wall is this node's contribution to cluster time; nil is the system clock.
	Wall func() time.Time
	// TaskFallback is the fallback time of task.NewRunner.
	TaskFallback time.Duration
	// DrillChild are the arguments with which this program runs the copy of a drill, if it can.
	DrillChild []string
	// NoBridges keeps shovels and federation links from running, and reports from being published,
	// as in that copy.
	NoBridges bool
	// Export writes the unreplicated messages of a former primary that rejoins. May be nil.
	Export      rejoin.Export
	repickAfter time.Duration // set by tests: rejoin.Options.RepickAfter

	BeforeCommand func(rest []byte) // set by tests, to make a group panic or stall
}

// host returns the machine on which the node runs.
func (o *Options) host() platform.Host { return platform.Host{Network: o.Network, FS: o.FS} }

// program describes this binary to the data directory.
func (o *Options) program() datadir.Program {
	return datadir.Program{Version: o.Version, Level: entry.Level + o.Newer, Keys: o.Config.EncryptionKeys()}
}

// Node is a running node.
type Node struct {
	Control *Control

	o       Options
	cfg     config.Config
	log     *slog.Logger
	limits  *limits.Tally
	metrics *telemetry.Metrics
	tracer  *tracing.Tracer
	reports reports
	traces  atomic.Pointer[tracePolicies] // nil if no policy configures tracing

	dir    *datadir.Dir
	groups *groups.Set
	store  *store.DB
	broker *session.Broker

	lookups lookups
	holding holding
	readers streamReaders

	listeners  []port
	shares     descriptors.Shares
	clients    *amqp.Server
	bridges    *bridge.Supervisor
	clientTLS  *tls.Config
	accounts   *management.Accounts
	site       *standby.Site
	downloaded bool // this process has downloaded an initial snapshot
	seeded     int  // the number of groups that started from an initial snapshot
	gate       *gate.Gate

	management *management.Cluster
	rejoin     *rejoin.Service
	tasks
	paired
	drills *drill.Service

	adminTLS       *tls.Config // nil: the admin port is plain
	adminHandler   swappableHandler
	metricsHandler swappableHandler
	audit          *audit.Log
	logins         *login.Service
	identities     *identity.Service
	ldap           *ldap.Directory
	signIn         *signin.Flow
	admin          *http.Server

	password   string // of the first user
	noPassword error  // why password is not set

	loader        *loader
	unattended    bool // it joins, and promotes itself to a voter: see findPlace
	clusterID     atomic.Pointer[string]
	formed        atomic.Bool // the cluster has its id, the first vhost and the first user, or had them
	bootstrapping atomic.Bool // the cluster is new and has no feature level yet
	served        atomic.Bool // this process has served clients as a primary
	metricsServer *http.Server
	socketServer  *http.Server
	draining      atomic.Bool
	met           chan struct{} // closed when the cluster is first seen formed
	meetOnce      sync.Once
	ready         chan struct{} // closed when clients were first served
	readyOnce     sync.Once
	runner        *task.Runner
	background    sync.WaitGroup
}

// Start starts a node, which becomes ready later. Its errors name the cause and the remedy.
func Start(ctx context.Context, o Options) (*Node, error) {
	dir, err := datadir.Open(o.FS, o.Config.Data, o.program())
	if err != nil {
		return nil, err
	}
	if err := dir.PrepareToWrite(); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if o.Opened != nil {
		o.Opened()
	}
	ctx, stopReporting := rejoin.ReportProgress(ctx, o.host(), dir, o.Config, o.Logger)
	defer stopReporting()
	if err := rejoin.Prepare(ctx, o.host(), dir, &o.Config, o.Export, o.Logger); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	n := newNode(o, dir)
	n.findPlace(ctx)
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.release())
	}
	return n, nil
}

func newNode(o Options, dir *datadir.Dir) *Node {
	reached := new(limits.Tally)
	n := &Node{
		limits: reached, o: o, cfg: o.Config, dir: dir,
		met: make(chan struct{}), ready: make(chan struct{}),
		shares: descriptors.Of(listener.FilesMax()),
	}
	links, closeLinks := context.WithCancel(context.Background())
	n.linkHost = o.host().Until(links)
	n.closeLinks = closeLinks
	n.log = panics.Recording(reached.Recording(n.newReports(o.Logger)))
	n.o.Logger, n.metrics = n.log, telemetry.NewMetrics(n.log)
	n.runner = task.NewRunner(n.log, o.TaskFallback)
	n.Control = &Control{n: n, suspending: make(chan struct{})}
	n.metrics.WatchReports(n.reports.Counts)
	n.loader = &loader{cfg: &n.cfg, dir: dir, log: n.log}
	return n
}

func (n *Node) start(ctx context.Context) error {
	if err := n.listen(); err != nil {
		return err
	}
	if err := n.loader.takeDefinitions(); err != nil {
		return err
	}
	if err := n.takePassword(); err != nil {
		return err
	}
	directory, err := ldap.New(identityHost(n), n.cfg.LDAP()) // checks its files before anything is changed
	if err != nil {
		return err
	}
	n.ldap = directory
	if err := n.acceptInvitation(ctx); err != nil {
		return err
	}
	seed, err := n.fetchSeed(ctx)
	if err != nil {
		return err
	}
	if err := n.claim(ctx, seed); err != nil {
		return err
	}
	if err := n.loader.keepDefinitions(); err != nil {
		return err
	}
	if err := n.openAudit(); err != nil {
		return err
	}
	if err := n.openTracing(); err != nil {
		return err
	}
	if err := n.openStore(); err != nil {
		return err
	}
	if seed != nil {
		if err := seed.Load(ctx, n.dir, n.groups, n.cfg.Peer); err != nil {
			return err
		}
	}
	if err := n.openClients(); err != nil {
		return err
	}
	if err := errors.Join(n.openBridges(), n.openRejoin()); err != nil {
		return err
	}
	n.backedUp.load()
	n.manage()
	n.drills = newDrills(n)
	if err := n.startRaft(n.cfg.Peer); err != nil {
		return err
	}
	if err := errors.Join(n.site.Start(n.runner), n.serveAdmin()); err != nil {
		defer n.runner.Stop()
		return errors.Join(err, n.groups.Node().Stop(ctx))
	}
	n.runTasks()
	return nil
}

// claim gives the data directory this node's identity, after joining the cluster if configured.
func (n *Node) claim(ctx context.Context, seed *standby.Seed) error {
	want := datadir.Identity{NodeID: n.cfg.NodeID, Groups: n.cfg.Groups}
	switch known := n.dir.Identity(); {
	case n.invited != nil:
		want.Groups = n.invited.Groups
		want.ClusterID = n.invited.ID
		want.Joined = true
	case n.dir.Fresh() && n.cfg.Join != "":
		cluster, err := n.join(ctx)
		if err != nil {
			return err
		}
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
	case known.Joined: // the cluster's number of groups overrides the setting
		want.Groups = known.Groups
	}
	want.Balance = balanceNewClusters && !want.Joined
	if err := n.dir.Claim(want); err != nil {
		return err
	}
	n.groups = groups.New(n.cfg.NodeID, n.dir.Identity().Groups, n.log)
	serveQueries(n.groups)
	id := n.dir.Identity().ClusterID
	n.clusterID.Store(&id)
	n.newTasks()
	return nil
}

// openStore opens every group's state, and creates the broker that receives the effects.
func (n *Node) openStore() error {
	skip, err := n.o.skipper(n.dir)
	if err != nil {
		return err
	}
	db, err := store.Open(n.dir.FS(), n.dir.Path(datadir.StoreDir), store.Options{
		Logger:   n.log,
		Fatal:    n.o.Fatal,
		FilesMax: n.shares.Store,
		Level:    n.levels.reads,
		Skip:     skip,
		SyncLog:  n.groups.SyncLog,
		Wanted:   n.streams.woken.Wake,
		Streams:  n.dir.Path(datadir.StreamsDir),
		Metrics:  store.Metrics{Checkpoint: n.metrics.Checkpoint, Evacuated: n.metrics.Evacuated},
	})
	if err != nil {
		return err
	}
	n.store = db
	err = n.groups.Open(db, store.GroupOptions{ // the gate does not exist yet
		OnEffects: n.dispatch,
		Watcher:   n.reports,
		OnKept:    func(group, index uint64, kept []core.Kept) { n.gate.Kept(group, index, kept) },
		Pinned:    n.holding.pinned,
	})
	if err != nil {
		return err
	}
	submit := make(map[uint64]session.Submitter)
	contents := make(map[uint64]session.Contents)
	for _, r := range n.groups.Replicas()[1:] {
		submit[r.ID] = r
		contents[r.ID] = r
	}
	n.groups.OnAdded(func(r *groups.Replica) { n.broker.AddGroup(r.ID, r, r) })
	n.serveFedNodes()
	n.openAccounts()
	trace, published := n.trace()
	n.broker = session.New(session.Options{
		Trace:     trace,
		Published: published,
		Level:     func(group uint64) (uint64, string) { return n.groups.Level(group), n.levels.levelHeld() },
		Read: func(group, stream, offset uint64, since int64) session.Reader {
			return n.readers.read(n.groups.Replica(group), stream, offset, since)
		},
		Withheld: func(group, id uint64, on func(channel uint16) bool) []session.Delivery {
			return n.gate.Withheld(group, id, on)
		},
		Node:           n.cfg.NodeID,
		Submit:         submit,
		Contents:       contents,
		VhostHome:      n.vhostHome,
		Access:         n.accounts.Registry(),
		DeniedTo:       n.denied,
		OwnedElsewhere: usageElsewhere(n.groups),
		FindPolicy:     n.lookups.sessionPolicy,
		ExpiryMax:      uint32(n.cfg.SessionExpiryMax),
		SessionsMax:    uint32(n.cfg.SessionsPerUserMax),
		IsTopic:        n.lookups.isTopic,
		ExchangeType:   n.lookups.exchangeType,
		HeldFrom:       n.lookups.heldFrom,
		Logger:         n.log,
		Reports:        n.reports,
		Fragments:      n.fragments,
		AwaitVhost:     n.awaitMove,
		Pull:           n.pulls.Before,
		Enter:          func(ctx context.Context, group uint64) error { return n.site.Enter(ctx, group) },
		Admit:          func(ctx context.Context) error { return n.site.Admit(ctx) },
	})
	n.alarms.flow = n.broker.Flow()
	n.announcer.broker = n.broker
	n.reports.readBindings()
	n.openSite()
	return nil
}

// startRaft starts the groups, and listens for peers unless listen is "". Effects flow from here
// on.
func (n *Node) startRaft(listen string) error {
	peers, err := n.cfg.Members()
	if err != nil {
		return err
	}
	peerTLS, err := n.peerTLS()
	if err != nil {
		return err
	}
	machines := make(map[uint64]replication.Machine)
	for _, r := range n.groups.Replicas() {
		machines[r.ID] = r.State
	}
	n.mover.Load()
	_, err = replication.Start(replication.Options{
		Opened:  n.groups.Attach,
		NodeID:  n.cfg.NodeID,
		Dir:     n.dir.Path(datadir.LogDir),
		FS:      n.dir.FS(),
		Network: n.o.Network,
		Listen:  listen,
		Peers:   peers,
		Join:    n.dir.Identity().Joined,
		Standby: n.cfg.Standby,
		Seeded:  n.seeded > 0, SeededGroups: n.seeded,
		Offline:   listen == "",
		Known:     func(node uint64) bool { return n.addresses()[node] != "" },
		Groups:    n.groups.All(),
		Machines:  machines,
		Codec:     codec(),
		Observer:  n.observer(),
		ClusterID: n.ClusterID,
		PeerTLS:   peerTLS,
		Placed:    n.mover.Placed,
		Detours:   func() bool { return n.mover.Level() >= entry.LevelReports },
		Memory:    func(group uint64) bool { return n.mover.Class(group) == placement.Memory },

		Image: n.store.Image, ImageDir: n.dir.Path(datadir.ImagesDir), Fenced: n.site.Superseded,
		PeerConnectionsMax: n.shares.Peers,
		HoldSilence:        n.cfg.LinkHold(), HoldDiskPercent: n.cfg.LinkHoldDiskPercent,

		Logger: n.log,
		Fatal:  n.o.Fatal,
		Wall:   n.o.Wall,
		Boot:   n.o.Boot,

		TickOrigin: n.runner.Origin(),
		Summary:    n.groups.Summarize,
		Answer:     n.groups.Peers().Answer,
	})
	if at := (*net.OpError)(nil); errors.As(err, &at) && at.Op == "listen" {
		return occupied("peer", at)
	}
	return err
}

func (n *Node) peerTLS() (*tls.Config, error) {
	if n.cfg.PeerTLSCert == "" {
		return nil, nil
	}
	return certs.Mutual(certs.Files{Cert: n.cfg.PeerTLSCert, Key: n.cfg.PeerTLSKey, CA: n.cfg.PeerTLSCA}, n.log)
}

// observer returns the callbacks for events of the Raft groups.
func (n *Node) observer() replication.Observer {
	return replication.Observer{
		Covered: func(name string, group, index uint64) { n.gate.Covered(name, group, index) },
		Registered: func(group, incarnation uint64) {
			if r := n.groups.Replica(group); r != nil {
				r.State.ForgetSummary()
			}
			n.gate.Refresh(group) // a snapshot may have changed the guard
			n.broker.Registered(group, incarnation)
			n.groups.SetRegistered(group, true)
			n.groups.Changes().Notify()
		},
		Unregistered: func(group uint64, reason string) {
			n.groups.SetRegistered(group, false)
			n.broker.Unregistered(group, reason)
			n.gate.Refresh(group) // a snapshot may be about to replace the state
			n.groups.Changes().Notify()
			if group == groups.System && n.clients != nil { // permissions may be out of date
				n.clients.CloseAll(reason)
			}
		},
		Leader:  func(_, _, _ uint64) { n.metrics.LeaderChanged() },
		Synced:  n.metrics.Synced,
		Changed: n.groups.Changes().Notify,
	}
}

var errForming = errors.New("cluster is forming")

// Ready returns nil if the node serves clients, and otherwise the reason.
func (n *Node) Ready() error {
	if n.draining.Load() {
		return errors.New("node is stopping")
	}
	if err := n.excluded(); err != nil {
		return err
	}
	if err := n.unhealthy(); err != nil {
		return err
	}
	if n.groups.IsStandby() {
		return n.standbyReady()
	}
	if g, missing := n.unserved(); missing {
		return n.groups.NotServing(g)
	}
	if !n.formed.Load() || n.bootstrapping.Load() {
		return errForming
	}
	if full, why := n.groups.Node().ReadOnly(); full {
		return errors.New(why)
	}
	if n.loader.pending.Load() != nil {
		return errors.New("definitions are being loaded")
	}
	if err := n.site.Failover().Refusal(); err != nil {
		return err
	}
	return n.mover.Drained()
}

// Groups returns the Raft groups of the node.
func (n *Node) Groups() *groups.Set { return n.groups }

// Management returns the implementation of the admin API.
func (n *Node) Management() *management.Cluster { return n.management }

// Alone reports whether a group has no leader here, which means that the node waits for a quorum.
func (n *Node) Alone() bool {
	return slices.ContainsFunc(n.groups.All(), func(g uint64) bool { return n.groups.Status(g).Leader == 0 })
}

// Started is closed once clients are served for the first time.
func (n *Node) Started() <-chan struct{} { return n.ready }

// Name returns the node's name in listings.
func (n *Node) Name() string { return api.NodeName(n.cfg.NodeID) }

// ClusterID returns the cluster's UUID, or "" while the cluster forms.
func (n *Node) ClusterID() string { return *n.clusterID.Load() }
