package node

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/signin"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/admin/migrations"
	"github.com/understudy-mq/understudy/cmd/internal/admin/reconfigure"
	"github.com/understudy-mq/understudy/cmd/internal/admin/support"
	"github.com/understudy-mq/understudy/cmd/internal/admin/weblogin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/remotegate"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/streams"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/descriptors"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/trail"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/drill"
	"github.com/understudy-mq/understudy/cmd/internal/site/erasure"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/peersecret"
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
	// Live reloads the settings; nil keeps those of Config.
	Live *config.Live
	// Log has the levels and the recent lines of Logger. May be nil.
	Log *logs.Log
	// FS is the file system of the data directory, the token files and the invitation; nil is the
	// operating system's.
	FS vfs.FS
	// Network carries the node's connections; nil is the operating system's.
	Network platform.Network
	// Boot identifies the host's boot and the volume's mount: see replication.Options.Boot.
	Boot string
	// Opened is called once the data directory is locked and its keys are accepted. May be nil.
	Opened func()
	// Gauges replace all measurements of the host and the process. May be nil.
	Gauges alarm.Gauges
	// MemoryLimitChanged is called when an administrator sets the memory alarm's limit. May be nil.
	MemoryLimitChanged func(bytes uint64)
	// MemoryLimitReloaded is called when a reload or a resize changes the memory alarm's limit. May be nil.
	MemoryLimitReloaded func(bytes uint64)
	// Replaying is called before and during each replay for a search of the message history. May be
	// nil.
	Replaying func()
	// Lap paces new connections, lost ones and broadcasts. May be nil.
	Lap crowd.Lap
	// Fatal ends the process, for example after a failed fsync.
	Fatal func(error)
	// Newer adds to the feature level that the node supports. Tests use it to simulate a newer
	// version.
	Newer uint64
	// Wall is this node's contribution to cluster time; nil is the system clock.
	Wall func() time.Time
	// TaskFallback is the time after which a background task that waits for a change runs anyway; 0
	// means 30 seconds.
	TaskFallback time.Duration
	// DrillChild are the arguments with which this program runs the test copy of a standby in a
	// failover drill, if it supports drills.
	DrillChild []string
	// NoBridges disables shovels, federation links and the broker's reports. The test copy of a
	// standby in a failover drill sets it.
	NoBridges bool
	// Salvaged receives the losses of a recovery that has found damaged files. May be nil.
	Salvaged func(salvage.Report)
	watched  *salvage.Disk // FS, during a recovery
	damage   *damage.Registry
	evidence scrub.Evidence  // the other nodes' answers just before this attempt to start
	sites    startup.Answers // the verdict for a node with the setting sites whose directory is empty
	// Export writes the unreplicated messages of a former primary that rejoins. May be nil.
	Export      rejoin.Export
	repickAfter time.Duration // set by tests: rejoin.Options.RepickAfter

	BeforeCommand func(rest []byte)          // set by tests, to make a group panic or stall
	TuneStore     func(*store.Options)       // changes sizes that have no setting
	TuneRaft      func(*replication.Options) // changes sizes and times that have no setting
	QuickHash     bool                       // set by tests: the first user's password gets a hash that is cheap to check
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
	cfg     config.Config // never changes; o.Live has the current values of reloadable settings, and plan the node's place
	log     *slog.Logger
	limits  *limits.Tally
	metrics *telemetry.Metrics
	tracer  *tracing.Tracer
	reports reports

	dir    *datadir.Dir
	space  *diskspace.Account
	groups *groups.Set
	store  *store.DB
	broker *session.Broker

	lookups    *lookups.Service
	remoteGate *remotegate.Service
	readers    *streams.Readers

	listeners  []port
	shares     descriptors.Shares
	clients    *amqp.Server
	drain      *drain.Service
	bridges    *bridge.Supervisor
	clientTLS  *tls.Config
	webTLS     *tls.Config // nil unless WebSocket has a certificate of its own
	accounts   *accounts.Service
	site       *standby.Site
	downloaded bool          // this process has downloaded an initial snapshot
	seeded     int           // the number of groups that started from an initial snapshot
	seed       *standby.Seed // the initial snapshot that is to be installed, or nil
	gate       *gate.Gate

	timeline   *timeline.Service
	management *management.Cluster
	migrations *migrations.Service
	settings   *reconfigure.Service
	support    *support.Service
	rejoin     *rejoin.Service
	declared   *declared.Service
	tasks
	placing
	paired
	forming
	drills *drill.Service

	adminTLS       *tls.Config // nil: the admin port is plain
	metricsTLS     *tls.Config // nil without --metrics-tls
	adminHandler   swappableHandler
	metricsHandler swappableHandler
	audit          *audit.Log
	trail          *trail.Trail
	erasure        *erasure.Service
	logins         *login.Service
	webLogins      *weblogin.Service
	identities     *identity.Service
	ldap           ldap.Settings     // zero in an offline node, whose host may lack the files
	authHTTP       *httpauth.Backend // nil unless it is configured, and in an offline node
	signIn         *signin.Flow

	peerGuard  *peersecret.Guard // nil without a peer secret
	secrets    map[string]*reconfigure.Secret
	password   string // the password of a new cluster's first user
	noPassword error  // why password is not set

	loader    *loader
	clusterID atomic.Pointer[string]
	formed    atomic.Bool // the cluster has its id, the first vhost and the first user, or had them

	served    atomic.Bool // this process has served clients as a primary
	draining  atomic.Bool
	met       chan struct{} // closed when the cluster is first seen formed
	meetOnce  sync.Once
	ready     chan struct{} // closed when clients were first served
	readyOnce sync.Once
	runner    *task.Runner
	closers   []func(context.Context) error // called in reverse order by close
}

var errForming = errors.New("cluster is forming")

// Ready returns nil if the node serves clients, and otherwise the reason.
func (n *Node) Ready() error {
	if err := n.readyIn(n.groups.All()); err != nil {
		return err
	}
	return n.diskHangs()
}

// readyIn is like Ready, but ignores the state of other groups than these.
func (n *Node) readyIn(ids []uint64) error {
	if n.draining.Load() {
		return api.ErrStopping
	}
	if err := n.excluded(); err != nil {
		return err
	}
	if err := n.unhealthy(ids); err != nil {
		return err
	}
	if err := n.groups.AwaitedSnapshot(ids); err != nil {
		return err
	}
	if n.groups.IsStandby() {
		return n.standbyReady()
	}
	if g, missing := n.unserved(ids); missing {
		return n.notServing(g)
	}
	if !n.formed.Load() {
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
	if n.settling.Load() {
		return errSettling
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
func (n *Node) Name() string { return api.NodeName(n.plan.Node) }

// ClusterID returns the cluster's UUID, or "" while the cluster forms.
func (n *Node) ClusterID() string { return *n.clusterID.Load() }

// Served reports whether this process has served clients as a primary.
func (n *Node) Served() bool { return n.served.Load() }

// Stopping reports whether Stop has been called.
func (n *Node) Stopping() bool { return n.draining.Load() }
