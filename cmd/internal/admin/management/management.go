package management

import (
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/admin/reconfigure"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/trail"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// Node is the state of the node as a whole.
type Node interface {
	ClusterID() string
	// VhostHome returns the groups of a vhost, and false if the vhost is not served.
	VhostHome(vhost string) (session.Home, bool)
	// Ready returns nil if the node serves clients, and otherwise the reason.
	Ready() error
	// Incomplete returns the reason why a ready node should get no clients, or "".
	Incomplete() string
	// Claimant returns the peer address of a node of another cluster that has a member at this node's address, or "".
	Claimant() string
	// Filling returns the reason why a node that began without data does not have it all yet, or "".
	Filling() string
	// AwaitsPeers reports whether the node has restarted with its data, and lacks the nodes for a quorum.
	AwaitsPeers() bool
	Stopping() bool
	Listeners() []api.Listener
	ClientsMax() int
}

// Alarms reports this node's memory and disk alarms.
type Alarms interface {
	Own() alarm.Alarms
	Metrics() telemetry.Alarms
}

// Standby lets a read wait for synchronous replication.
type Standby interface {
	// AwaitStandby returns once the standby has the group's present state, if the vhost's policy
	// requires that.
	AwaitStandby(ctx context.Context, group uint64, vhost string) error
}

// Rejoin reports on the conversion of a former primary into a standby.
type Rejoin interface {
	Status() api.Rejoin
	// LostTails returns the files to which this node has exported unreplicated messages.
	LostTails() []string
	// Refusal returns why a rejoin cannot be requested, or nil.
	Refusal() error
}

// Options are the parts of the node that the admin API reads and changes.
type Options struct {
	Config     config.Config // as at the start
	Peer       string        // the address at which the peer port listens
	Advertised string        // the address at which the other nodes reach it
	PeerTLS    bool          // the peer port refuses plain connections
	WeakSecret bool          // only a secret that can be guessed protects the peer port
	Settings   *reconfigure.Service
	Version    string
	Logger     *slog.Logger
	Limits     *limits.Tally // the reached limits that Logger has recorded; may be nil
	Process    func() telemetry.Process
	Audit      *audit.Log
	Trail      *trail.Trail
	Events     *events.Hub
	Tasks      *task.Runner
	Accounts   *accounts.Service
	Groups     *groups.Set
	Mover      *mover.Service
	Relocator  *relocate.Service
	Timeline   *timeline.Service
	Broker     *session.Broker
	Reports    session.Reports
	Clients    *amqp.Server
	Fragments  *fragments.Service
	Bridges    *bridge.Supervisor
	Identities *identity.Service
	Disk       *nodespeed.Monitor
	Capacity   func() *api.Capacity
	Budgets    func() []api.Problem

	Node    Node
	Alarms  Alarms
	Standby Standby
	Rejoin  Rejoin
	Backup  interface {
		Age() *float64 // seconds since the last good backup; nil if there is none
		Continuous() bool
	}
	AutoBackup interface{ Facts() api.BackupStatus }
	// Unapplied returns the declared settings that are not in force. It may be nil.
	Unapplied  func() []api.Problem
	Logins     interface{ Attempts() []api.LoginAttempts }
	Link       Link
	Encryption Encryption
	Damage     *damage.Registry
}

// Protocols of listeners, as RabbitMQ names them.
const (
	ProtocolAMQPS      = "amqp/ssl"
	ProtocolClustering = "clustering"
)

// Cluster lists and changes the vhosts of a cluster and their contents, from one node. The other
// parts of the admin API are its exported fields.
type Cluster struct {
	Contacts  *Contacts
	Health    *Health
	Placement *Placement

	log      *slog.Logger
	audit    auditor
	accounts *accounts.Service
	groups   *groups.Set
	broker   *session.Broker
	clients  *amqp.Server
	started  time.Time

	request     *requestReads  // nil except in the copies that For makes
	fragment    uint64         // the group of the selected fragment, or 0; see Cluster.in
	selection   core.Selection // see Cluster.of
	portionHook func()         // set by tests
	*shared
}

// shared is the state that a Cluster and its per-request and per-fragment copies have in common.
type shared struct {
	o         Options
	cfg       config.Config
	meter     *rates.Meter
	traffic   *rates.Meter // of this node's connections
	tally     tally
	history   rates.History
	importing longlock.Mutex // held while definitions are imported

	clusterHistory rates.ClusterHistory
}

// New returns a Cluster, and registers its handlers for the other nodes.
func New(o Options) *Cluster {
	c := &Cluster{
		log: o.Logger, audit: auditor{log: o.Audit}, accounts: o.Accounts, broker: o.Broker, clients: o.Clients,
		groups: o.Groups, started: time.Now(),
		shared: &shared{o: o, cfg: o.Config, meter: rates.NewMeter(), traffic: rates.NewRateMeter()},
	}
	c.Contacts = &Contacts{groups: o.Groups, link: o.Link, log: o.Logger, of: map[uint64]*contact{}}
	c.Health = &Health{o: o, contacts: c.Contacts, started: c.started}
	c.Placement = &Placement{groups: o.Groups, mover: o.Mover, contacts: c.Contacts, audit: o.Audit}
	c.serveQueries()
	c.servePeers(o.Groups.Peers())
	return c
}

// Tasks returns the background work.
func (c *Cluster) Tasks() []task.Task {
	return []task.Task{
		task.Once("samples of queues", panics.Task, c.sampleQueues),
		c.revokeTask(),
		task.Once("history", panics.Task, c.keepHistory),
		task.Every("health", assessEvery, func(ctx context.Context) { c.Health.Status(ctx) }),
	}
}

// Name returns this node's name in listings.
func (c *Cluster) Name() string { return api.NodeName(c.groups.Self()) }

// Listeners returns the node's open ports.
func (c *Cluster) Listeners() []api.Listener { return c.o.Node.Listeners() }
