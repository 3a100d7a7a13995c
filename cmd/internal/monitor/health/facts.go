package health

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// Facts is everything that a node knows about itself, its cluster and replication.
type Facts struct {
	Now time.Time
	// Earlier holds the findings of the previous health assessment, so that a finding that persists
	// keeps its start time.
	Earlier []api.Problem
	// Accepted are the ids of the warnings that the operator has accepted.
	Accepted []string

	Cluster
	Placement Placement
	Link      Link
	// Rejoin is the state of the former primary's rejoin, and LostTails are the paths of the files
	// that this node exported when it rejoined.
	Rejoin    api.Rejoin
	LostTails []string

	Site          string            // the setting site-name
	HistoryWindow time.Duration     // the setting history-hours, or 0 if the history is off
	History       *api.HistoryReach // nil if this node holds no messages

	Capacity *api.Capacity // nil before the first measurement

	WeakAdministrators int // those who can log in from other hosts with a well-known password

	Memory, Disk Resource
	ReadOnly     string // why the node cannot write; empty if it can
	Clocks       Clocks
	Port         PeerPort
	Certificates []api.Expiring
	Unhonoured   []Unhonoured
	Guest        bool     // the user guest has its default password, and this is not a trial node
	PlainPorts   []string // if AMQP requires TLS, the settings of the client ports that other hosts can use without TLS
	Damage       damage.Status
	PlainBytes   int64             // the size of the unencrypted files
	KeyError     string            // why the configured encryption keys cannot be used
	LoginProbes  map[string]string // identity.Status.Probes
	Bridges      []bridge.Status
	LostMessages map[string]uint64 // by stream: messages that no node has
	BackupAge    *float64          // in seconds; nil if no backup is known
	BackupAgeMax time.Duration     // 0 for no limit
	AutoBackup   api.BackupStatus  // zero if automatic backups are off
	Unapplied    []api.Problem     // the declared settings that are not in force
	Budgets      []api.Problem     // the vhosts that are near their limits
	Work         map[uint64]core.Work
	Loops        []core.Loop
	Paused       []core.PausedQueue
	Overtaken    []core.PositionInfo
	Stranded     []core.StrandedLetters
	Conflicts    []core.SessionConflict
	Ignored      []core.IgnoredArgument
	Limits       map[*limits.Limit]limits.Summary
	Panics       map[panics.Scope]panics.Summary
	FailingTasks []task.Failure

	BackupWasContinuous bool

	ClientPorts     []string // the settings of the listeners for messaging clients that are on
	PublicPorts     []string // those of ClientPorts that are not only on loopback
	MessageBytesMax int64    // the setting max-message-bytes
	LocalLogins     bool     // auth-backends includes the cluster's own users
	HasWitness      bool     // the setting witness is set

	ShortExpiries []core.ShortExpiry // without the queues that are known to have no consumer in another fragment
}

// Cluster has the inputs of the health checks that show which nodes run, and whether this one
// serves clients.
type Cluster struct {
	Self     uint64
	Version  string
	Host     string // the setting host-name
	NotReady string // why this node is not ready; empty if it is
	// Incomplete says why this node lacks the peers that it should have; empty if it has them.
	Incomplete string
	Claimant   string // the peer address of a node of another cluster, which has this node's address as a member; or ""
	Founding   bool   // the cluster is new, and waits for all its first members
	Standby    bool
	Fence      core.Fence // the system group's fence
	Members    []Member   // with this node, unless it has been removed or has not joined yet
	Groups     []Group
	// Encrypted is true if this node encrypts new files.
	Encrypted bool
	DiskSpeed nodespeed.Report
	// IncompleteReplicas are the node's replicas that do not count as copies.
	IncompleteReplicas []api.IncompleteReplica
	// Unusable is IncompleteReplicas with those whose files may be damaged.
	Unusable    []api.IncompleteReplica
	Filling     string // see api.Status
	AwaitsPeers bool   // see api.Status
}

// Member is a voter or learner of the system group. Silence, Failed and Report are unused for the
// node itself.
type Member struct {
	ID      uint64
	Address string
	Voter   bool

	Zone            string
	Proxy, Draining bool

	// Silence is the time since the member last replied, or since the first request if it never has.
	Silence time.Duration
	Failed  bool       // the latest request to the member failed
	Detour  bool       // this node reaches it only through another
	Stuck   bool       // small packets reach it, but data does not
	Report  *Report    // the member's last report; nil if there was none
	Fault   *Exclusion // nil unless it runs but cannot take part
}

// Exclusion describes a node that runs but cannot take part in its cluster.
type Exclusion struct{ Cause, Remedy string }

// Group is a Raft group as this node sees it, with or without a replica.
type Group struct {
	ID, Leader uint64 // Leader is 0 for none
	Error      string // why it has stopped
	StalledAt  uint64 // the entry at which it is stalled; 0 if it is not

	Voters  []uint64 // empty if not known
	Removed []uint64 // the nodes that may never be members again
	Remote  bool     // this node has no replica
	Single  bool     // the group's placement rule specifies one replica
	replication.Durability
	Incoming replication.Incoming
}

// Placement is the input of the replica planner.
type Placement struct {
	placement.Cluster
	Running    []api.ReplicaMove // the moves in progress
	Vhosts     []MovedVhost      // empty on a standby, which only replays the primary's moves
	RulesError string            // why the rules cannot be used
}

// Resource is memory or disk space.
type Resource struct {
	Alarm        bool
	Bytes, Limit int64 // memory in use, or disk space that is free
}

// Clocks has the offsets of wall clocks from this node's.
type Clocks struct {
	Nodes   map[uint64]time.Duration
	Cluster time.Duration // the cluster time of the group that is furthest off
}

// PeerPort is how this node listens for the other members.
type PeerPort struct {
	Listen     string // --peer
	Advertised string // this node's address in --cluster, or else --peer
	IP         string // the address to which the port is bound
	TLS        bool
	WeakSecret bool
}

// Link is what a node knows about replication between clusters.
type Link struct {
	SplitBrain string // why two clusters may be serving; empty if they are not
	// Rival is set if the split brain is between a revived cluster and the one that it has given up as
	// lost. Revived is set on the former.
	Rival, Revived bool
	// Automatic is the state of automatic failover, nil while that is off.
	Automatic *api.Failover
	// LeaseEnded is set if this primary refuses clients, because its standby may have taken over.
	LeaseEnded bool
	// Contest is why another site may be active beside this primary, or nil.
	Contest *api.Contest
	// Claimed is set if this cluster serves by its own claim of the witness's record.
	Claimed bool
	Paired  bool // the sites have exchanged keys, and use no tokens
	// Declared is set if the settings list the sites. An empty site then becomes the standby without a command.
	Declared bool
	Cluster  string // this cluster's id
	// ToServe is the command that makes this site serve after the loss of the other, or nil.
	ToServe *api.NextCommand
	// RejoinRefusal is why the command standby rejoin would fail here, or nil.
	RejoinRefusal error
	// Divergence is set if the standby cluster Ahead has entries that its primary has lost.
	Divergence wire.Divergence
	Ahead      string
	// Policies are the vhosts whose confirms should wait for a standby. A standby has them too.
	Policies []Policy
	// Alerts are the worst problems that the other cluster's nodes have just reported.
	Alerts []wire.Alert
	// Sites has the names that other clusters have reported, by Reader.Name or by Primary.
	Sites map[string]string

	// The following fields are set only on a primary.
	Readers   []Reader
	Retention time.Duration // for how long the log is kept for a silent reader
	Refused   string        // the host whose token was just refused
	// PlainReaders and EncryptingReaders name the standbys and backups that store their copy of the
	// log without and with encryption.
	PlainReaders, EncryptingReaders []string
	BackupJobs                      []BackupJob
	// Overlooked names the asynchronous vhosts that the pattern of a synchronous policy in the vhost "/" matches.
	Overlooked []string
	// Unreplicated counts the publishes of a fenced cluster that the promoted one lacks.
	Unreplicated uint64
	// Lossless means that none of the unreplicated publishes was confirmed.
	Lossless bool
	// Successor is the cluster for which this one was fenced, if that is known.
	Successor string
	// Failover is set if this cluster was promoted without a switchover.
	Failover *api.Promotion
	// Promotion is set if this cluster was promoted in any way.
	Promotion *api.Promotion
	// Readiness has the accounts that the standbys have just sent to this node, by Reader.Name.
	Readiness map[string]wire.Readiness

	// The following fields are set only on a standby.
	Primary   string // cluster id
	Sources   []Source
	Followers []api.LinkGroup
	// Connections is nil except at the leader.
	Connections *api.PlanConnections
	// PrimaryEntrances is the primary's wire.Readiness.Entrances, or "" if that is unknown.
	PrimaryEntrances string
	// PassedOver is set if the primary is fenced in favour of another standby.
	PassedOver bool
}

// Policy says whether a vhost's publisher confirms should wait for a standby, and whether they do
// now.
type Policy struct {
	core.Confirm
	Standby  string // the standby that confirms wait for; empty until one has caught up
	Degraded bool   // confirms no longer wait for that standby
}

// Reader is a standby, a backup or a former primary for which a primary's node retains its log.
type Reader struct {
	api.LinkHold
	Kind ReaderKind
	Lag  Lag

	Excluded   bool // the replication mode names only other sites
	Promotable bool // it is the one of several standbys that could be promoted without force
}

// ReaderKind says whether a reader of the primary's log is a standby, a backup or a former primary.
type ReaderKind int

// The kinds of reader of a primary's log.
const (
	KindStandby ReaderKind = iota
	KindBackup
	KindFormerPrimary
)

// Source is a node of the primary, as a standby's node sees it.
type Source struct {
	Address    string
	ContactAge *float64 // in seconds; nil if it has never answered
	Error      string   // the error of the latest request
	Refused    bool     // the node rejected that request's credentials or identity
}

// Report is what a node tells the other members each second.
type Report struct {
	At       int64              `json:"at"`          // the sender's clock, in Unix ms
	Age      float64            `json:"age_seconds"` // the time since the sender's last assessment
	Version  string             `json:"version"`
	NotReady string             `json:"not_ready,omitempty"`
	Silence  map[uint64]float64 `json:"silence_seconds,omitempty"` // Member.Silence, by node
	Detours  []uint64           `json:"detours,omitempty"`         // the nodes with Member.Detour
	Findings []api.Problem      `json:"findings,omitempty"`
	// IncompleteReplicas are the node's replicas that do not count as copies.
	IncompleteReplicas []api.IncompleteReplica `json:"incomplete_replicas,omitempty"`
	// Host is the sender's setting host-name.
	Host string `json:"host,omitempty"`
	// Encrypted is true if the sender encrypts new files.
	Encrypted bool `json:"encrypted,omitempty"`
	// Fenced are the addresses at which a former primary has confirmed its fence. Only the leader
	// hears that, and the next leader must not suspect a split brain.
	Fenced []string `json:"fenced,omitempty"`
	// Settings are the sender's comparable settings, without defaults.
	Settings map[string]string `json:"settings,omitzero"`
	// DiskSpeed is the speed of the sender's disk, processor and network.
	DiskSpeed nodespeed.Report `json:"disk_speed,omitzero"`
	// Capacity is the sender's Facts.Capacity.
	Capacity *api.Capacity `json:"capacity,omitempty"`
	// History and Sites are the sender's Facts.History and Link.Sites.
	History *api.HistoryReach `json:"history,omitempty"`
	Sites   map[string]string `json:"sites,omitempty"`
	// Unusable is the sender's Cluster.Unusable.
	Unusable []api.IncompleteReplica `json:"unusable,omitempty"`
	// CertificateExpired is set if the sender's certificate for messaging clients has expired.
	CertificateExpired bool `json:"certificate_expired,omitempty"`
	// Standbys has the accounts that the sender had at its last assessment.
	Standbys map[string]Account `json:"standbys,omitempty"`
	// Current is set if the sender belongs to a standby, reaches the primary and has no lag.
	Current bool `json:"current,omitempty"`
}
