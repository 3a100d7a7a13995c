package management

import (
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Options are what a Cluster is made of, and what only its node knows.
type Options struct {
	Config    config.Config
	Version   string
	Logger    *slog.Logger
	Limits    *limits.Tally // of Logger; may be nil
	Audit     *audit.Log
	Tasks     *task.Runner
	Accounts  *Accounts
	Groups    *groups.Set
	Mover     *mover.Service
	Relocator *relocate.Service
	Broker    *session.Broker
	Reports   session.ReportsGuard
	Clients   *amqp.Server

	Fragments *fragments.Service

	Bridges *bridge.Supervisor // this node's

	ClusterID func() string
	VhostHome func(vhost string) (session.Home, bool) // where a vhost is that is served
	Ready     func() error                            // nil: clients are served
	Listeners func() []api.Listener
	// AwaitStandby returns once the standby has the group's present state, if the vhost's policy
	// asks for that. May be nil.
	AwaitStandby func(ctx context.Context, group uint64, vhost string) error
	// Rejoin returns the state of a rejoin, and this node's exported lost tails. May be nil.
	Rejoin func() (api.Rejoin, []string)
	// BackupAge returns the age of the last good backup in seconds, nil for none. May be nil.
	BackupAge func() *float64
	// LoginProbes returns identity.Status.Probes. May be nil.
	LoginProbes func() map[string]string
	// Restore rebuilds a token or LDAP user of a browser login: identity.Service.Restore.
	Restore func(backend string, record []byte) (*auth.Identity, error)
	Renewer Renewer
	// Of this node:
	Attempts   func() []api.LoginAttempts
	Alarms     func() alarm.Alarms
	Gauges     func() telemetry.Alarms
	ClientsMax func() int // that may be connected
	Draining   func() bool
	Link       Link
	Encryption Encryption
}

// Protocols of listeners, as RabbitMQ names them.
const (
	ProtocolAMQPS      = "amqp/ssl"
	ProtocolClustering = "clustering"
)

// Cluster is the cluster as one of its nodes shows and changes it.
type Cluster struct {
	o        Options
	cfg      config.Config
	log      *slog.Logger
	audit    auditor
	accounts *Accounts
	groups   *groups.Set
	broker   *session.Broker
	clients  *amqp.Server
	started  time.Time

	reading    *reading // nil except in the copies that For makes
	fragment   uint64   // 0 except in the copies that in makes
	beforeLook func()   // set by tests
	*shared
}

// shared is the state that a Cluster and its copies have in common.
type shared struct {
	rates      meter
	tally      tally
	logins     logins
	history    history
	assessment assessment
	reports    reports
	guest      guestCheck
	importing  longlock.Mutex // held while definitions are imported

	clusterHistory clusterHistory
}

// New returns a Cluster, and registers its handlers for the other nodes.
func New(o Options) *Cluster {
	c := &Cluster{
		o: o, cfg: o.Config, log: o.Logger, audit: auditor{log: o.Audit}, accounts: o.Accounts, broker: o.Broker, clients: o.Clients,
		groups: o.Groups, started: time.Now(),
		shared: &shared{
			rates:  meter{series: map[subject]*series{}},
			logins: logins{log: o.Logger, asking: make(chan struct{}, 1)}, reports: reports{of: map[uint64]*contact{}},
		},
	}
	c.serveQueries()
	c.servePeers(o.Groups.Peers())
	return c
}

// Tasks returns the background work.
func (c *Cluster) Tasks() []task.Task {
	return []task.Task{
		task.Once("samples of queues", panics.Task, c.sampleQueues),
		task.Once("history", panics.Task, c.keepHistory),
		task.Once("clocks of older nodes", panics.Task, c.estimateClocks),
		task.Every("browser logins", loginsToldEvery, c.shareLogins),
		task.Every("health", assessEvery, func(ctx context.Context) { c.Status(ctx) }),
	}
}

// Name is the node as listings name it.
func (c *Cluster) Name() string { return api.NodeName(c.cfg.NodeID) }

// Listeners are the node's open ports.
func (c *Cluster) Listeners() []api.Listener { return c.o.Listeners() }
