package standby

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover/driver"
	"github.com/understudy-mq/understudy/cmd/internal/site/lastbackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/site/siterepair"
	"github.com/understudy-mq/understudy/cmd/internal/site/visitors"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/gate"
)

// Options connect a Site to its node.
type Options struct {
	Config  config.Config
	Primary startup.Primary // from the node's plan
	Host    platform.Host
	Logger  *slog.Logger
	Dir     *datadir.Dir
	Groups  *groups.Set
	Broker  *session.Broker
	Drain   *drain.Service
	Pairing *pairing.Service
	Level   uint64 // the feature level that this node reads
	// Downloaded reports that this process has downloaded an initial snapshot.
	Downloaded bool
	// Founding is the result of Unchecked.
	Founding bool

	Node   Node
	Levels Levels
	Audit  *audit.Log
	// Addresses keeps the client addresses of both sites.
	Addresses wire.AddressBook

	Name       func() string // returns the setting site-name
	Disk       *diskspace.Account
	DiskRoom   func() int64      // returns the bytes that are left before the disk alarm; negative without one
	Encrypts   func() bool       // reports whether this node encrypts its files
	BackedUp   func(until int64) // a backup contains everything up to this time, in Unix ms
	LastBackup func() int64      // the newest such time, or 0
	BackupRuns func(bool)        // that backup continues, or has finished

	PeerStalled func(node uint64) bool // reports whether another node's disk hangs; may be nil
	Avoided     func() bool            // reports whether standbys should read from a faster node; may be nil
}

// Node is the node that a Site belongs to.
type Node interface {
	ClusterID() string
	// Hosts returns the nodes' addresses for clients, and ClientAddress that of this node.
	Hosts() []string
	ClientAddress() string
	VhostHome(vhost string) (session.Home, bool)
	// Ready returns nil if the node is ready.
	Ready() error
	// Served reports whether this process has served clients as a primary.
	Served() bool
	Stopping() bool
	// ServeAsPromoted is called after a promotion, and returns once the node serves clients.
	ServeAsPromoted(context.Context)
	// ServeLink serves the link port until the node stops, with TLS if the configuration is not nil.
	ServeLink(http.Handler, *tls.Config)
}

// Levels knows the feature levels of the cluster's members.
type Levels interface {
	Status() api.LinkLevel
	// MembersLevel returns the feature level that all members read.
	MembersLevel() uint64
	// Readable returns an error if a member cannot read an entry.
	Readable(data []byte) error
}

// Health supplies results of the last health assessment.
type Health interface {
	// Alert returns this node's worst problem, for the other cluster.
	Alert() *wire.Alert
	Fitness() health.Fitness
}

// Site is one node's part in replication between clusters, on a primary or on a standby.
type Site struct {
	o        Options
	cfg      config.Config
	log      *slog.Logger
	dir      *datadir.Dir
	groups   *groups.Set
	gate     *gate.Gate
	roster   *roster.Store
	jobs     *lastbackup.Jobs
	visitors *visitors.Book
	// promotableReader is the string that promotable returns.
	promotableReader atomic.Value

	failover *driver.Driver
	clients  driver.Clients
	health   Health

	source      *source.Server
	asked       chan struct{}                         // closed by askTask
	served      atomic.Pointer[map[uint64]source.Log] // caches the result of logs
	switchover  *switchover
	degraded    degradation
	progress    progress
	tail        tail
	backlogs    backlogs
	overlooked  atomic.Pointer[[]string]            // the last result of linkmode.Overlooked
	connections atomic.Pointer[api.PlanConnections] // the last result of reachTask
	repairs     atomic.Pointer[siterepair.Service]
	loss        atomic.Pointer[sightedLoss]

	follow    *link.Link      // nil if no primary is configured
	conductor *link.Conductor // nil if no primary is configured
	reports   reports
	weakVhost atomic.Value // the string that readModes has found
	parked    atomic.Int64 // clients that wait for a promotion
	takeover  takeover
}

// New returns a Site. It is called before the Raft groups start, and Start afterwards.
func New(o Options) *Site {
	s := &Site{o: o, cfg: o.Config, log: o.Logger, dir: o.Dir, groups: o.Groups, roster: roster.NewStore(o.Groups)}
	s.jobs = lastbackup.NewJobs(o.Groups)
	s.visitors = visitors.New(o.Groups)
	s.switchover = &switchover{s: s}
	s.asked = make(chan struct{})
	data := map[uint64]gate.Group{}
	for _, r := range s.groups.Replicas()[1:] {
		data[r.ID] = r.State
	}
	s.gate = gate.New(gate.Options{
		Groups: data, System: s.groups.System().State, Leads: s.groups.Leads, Propose: s.groups.ProposeLocal,
		Cluster: o.Node.ClusterID, Changed: s.gateChanged, Eligible: s.eligible, Promotable: s.promotable,
		Automatic: func() bool { return s.failover.Enabled() },
		Dispatch:  o.Broker.Dispatch, Connected: o.Broker.Connected, Disconnect: o.Broker.Disconnect, VhostOf: o.Broker.VhostOf,
	})
	s.groups.OnAdded(func(r *groups.Replica) { s.gate.AddGroup(r.ID, r.State) })
	synchronousAges.Serve(s.groups, s.synchronousAges)
	connectionCounts.Serve(s.groups, countConnections)
	catchingUpMethod.Serve(s.groups.Peers(), s.noteCatchingUp)
	s.failover = s.newFailover()
	return s
}

// Connect supplies the parts of the node that depend on the Site. It must be called before the Raft
// groups start.
func (s *Site) Connect(clients driver.Clients, health Health) {
	s.clients = clients
	s.health = health
	s.failover.Connect(clients)
}

// Gate returns the gate between the state machines and the broker, where confirms wait for the
// standby.
func (s *Site) Gate() *gate.Gate { return s.gate }

// Switch returns the handler of a standby's requests to drain and to fence this cluster.
func (s *Site) Switch() source.Switch { return s.switchover }

// Start serves standbys and replicates from a primary, as configured, until the tasks are stopped.
// addRoutes adds further routes to the link port.
func (s *Site) Start(tasks *task.Runner, addRoutes func(*source.Server)) error {
	s.takeover.work = tasks.Context()
	if err := s.failover.Open(); err != nil {
		return err
	}
	if err := s.serveLink(addRoutes); err != nil {
		return err
	}
	tasks.Start(append(s.failover.Tasks(), s.gateTask(), s.backlogTask(), linkmode.Task(s.groups), s.overlookedTask())...)
	tasks.Start(append(s.visitors.Tasks(), s.jobs.Task(), s.askTask())...)
	if s.o.Founding {
		tasks.Start(task.Once("first check of the witness", panics.Link, s.awaitWitnessCheck))
	}
	defer s.startPairing(tasks) // these are deferred, because they need s.follow
	defer s.startRepairs(tasks)
	if len(s.o.Primary.Addresses) == 0 {
		tasks.Start(task.Once("promotion", panics.Link, s.watchReplayedPromotion))
		return nil
	}
	secure, err := linkClientTLS(s.o.Primary, s.o.Pairing.Keyring(), s.log)
	if err != nil {
		return err
	}
	replicas := map[uint64]link.Replica{}
	ids := s.groups.All()
	for _, id := range ids {
		replicas[id] = &replica{s.groups, id, s.o.Disk}
	}
	s.follow = link.New(link.Options{
		Host:      s.o.Host,
		Addresses: s.o.Primary.Addresses,
		TokenFile: s.o.Primary.TokenFile,
		TLS:       secure,
		Name:      func() string { return ReaderName(s.o.Node.ClusterID()) },
		Cluster:   s.o.Node.ClusterID,
		Groups:    ids,
		Replicas:  replicas,
		Active:    s.groups.IsStandby,
		Failover:  s.failover.Note,
		Heard:     s.failover.Heard,
		Readable:  s.o.Levels.Readable,
		Level:     s.o.Levels.MembersLevel,
		Logger:    s.log,
		Alert:     s.health.Alert,
		Readiness: s.readiness,
		BackedUp:  s.o.BackedUp,
		Site:      s.o.Name,
		Clients:   s.o.Addresses,
		Compress:  s.cfg.LinkCompress,
		Encrypts:  s.o.Encrypts,
	})
	s.groups.OnAdded(func(r *groups.Replica) { s.follow.Add(r.ID, &replica{s.groups, r.ID, s.o.Disk}) })
	for _, id := range s.groups.Data() { // includes the groups that were added before the callback was registered
		s.follow.Add(id, &replica{s.groups, id, s.o.Disk})
	}
	s.conductor = link.NewConductor(standbyCluster{s}, s.follow, s.log)
	s.recallReport()
	tasks.Start(
		task.Once("replication from the primary", panics.Link, s.follow.Run),
		task.Once("fences", panics.Link, s.conductor.Run),
		task.Once("promotion", panics.Link, s.watchPromotion),
		s.reachTask(),
	)
	return nil
}

// Close releases the snapshots and connections of the Site, after its tasks have stopped.
func (s *Site) Close() error {
	if s.source != nil {
		s.source.Close()
	}
	s.failover.Close()
	return s.o.Pairing.Close()
}

// Applied closes the clients when a group is fenced. It runs in the group's apply goroutine.
func (s *Site) Applied(fx *core.Effects) {
	for i := range fx.List {
		e := &fx.List[i]
		if e.Kind == core.EffectLink && (e.Command == entry.KindLinkFence || e.Command == entry.KindLinkFenced) {
			s.clients.CloseAll(e.Text)
		}
	}
}
