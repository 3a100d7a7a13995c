package api

import "slices"

// Status is /api/status: the verdict of the health model, as one node sees its cluster. A user
// without the monitoring tag gets only Verdict, Node, Role, Ready, Active, Site and HistorySeconds.
type Status struct {
	Verdict string `json:"verdict"` // ok, warning, critical or unknown
	Summary string `json:"summary"` // one line: the worst problem, the first unknown, or "All is well"
	Node    string `json:"node"`    // the answering node
	Role    string `json:"role"`    // primary (also after a promotion), standby or fenced
	Ready   bool   `json:"ready"`   // as /health/ready, whatever the node's speed
	Active  bool   `json:"active"`  // this node serves clients now: as /health/active, whatever the node's speed
	// Site is the answering node's setting site-name.
	Site string `json:"site,omitempty"`
	// HistorySeconds is the longest time for which a node keeps removed messages; 0 if none does.
	HistorySeconds float64 `json:"history_seconds"`
	// Avoid says why load balancers should send new clients to other nodes, although this one may be
	// ready.
	Avoid string `json:"avoid,omitempty"`
	// Incomplete says why the node should get no clients although it works: it should have peers, and
	// has none.
	Incomplete string `json:"incomplete,omitempty"`
	// Filling says why a node that began without data fails its probes; empty once it has the data.
	Filling string `json:"filling,omitempty"`
	// AwaitsPeers is set on a node with RabbitMQ's configuration that has restarted with its data, and lacks
	// the nodes for a quorum. It is not ready, but passes RabbitMQ's basic health checks.
	AwaitsPeers bool `json:"awaits_peers,omitempty"`
	// Reason says why the node serves no clients.
	Reason string       `json:"reason,omitempty"`
	Quorum Quorum       `json:"quorum"`
	Nodes  []NodeStatus `json:"nodes"`
	// Failover is absent while automatic failover is off.
	Failover *Failover `json:"failover,omitempty"`
	// Replication has one row per standby on a primary, and one row for the primary on a standby.
	Replication []Replication `json:"replication"`
	Problems    []Problem     `json:"problems"` // as /api/problems
	// Accepted are warnings that the global parameter accepted-warnings takes out of the verdict.
	Accepted []Problem `json:"accepted"`
	// Unknown lists what the node cannot vouch for at present, a sentence each.
	Unknown []string `json:"unknown"`
	// DifferentSettings are the settings that differ between the nodes. They do not affect Verdict.
	DifferentSettings []SettingDifference `json:"different_settings,omitempty"`
}

// Excluded reports whether the answering node cannot take part in its cluster.
func (s *Status) Excluded() bool {
	return slices.ContainsFunc(s.Nodes, func(n NodeStatus) bool { return n.Name == s.Node && n.State == NodeExcluded })
}

// The values of a cluster's overall health, in addition to Warning and Critical.
const (
	VerdictOK      = "ok"
	VerdictUnknown = "unknown"
)

// The roles of a cluster in Status and Replication.
const (
	RolePrimary = "primary"
	RoleStandby = "standby"
	RoleFenced  = "fenced"
)

// Quorum counts the system group's voters that the answering node reaches, itself included.
type Quorum struct {
	Voters    int `json:"voters"`
	Reachable int `json:"reachable"`
	// Tolerates is how many more nodes may fail before some group loses its quorum; negative if a
	// quorum is lost or not known. A running group with one replica by its rule does not count.
	Tolerates int `json:"tolerates"`
	// Weakest is a data group that tolerates fewer failures than the system group, or 0.
	Weakest uint64 `json:"weakest_group,omitempty"`
}

// NodeStatus is a member as the answering node sees it.
type NodeStatus struct {
	ID    uint64 `json:"id"`
	Name  string `json:"name"`
	State string `json:"state"` // running, not-ready, excluded, unreachable or unknown
	// ContactAge is the time since the member last responded: 0 for the answering node, null if there
	// was none.
	ContactAge *float64 `json:"contact_age_seconds"`
	Reason     string   `json:"reason,omitempty"` // why it is not ready or excluded
	// CutOffFrom are the running nodes that the member reaches only through another node, or not at
	// all.
	CutOffFrom []uint64 `json:"cut_off_from,omitempty"`
	// IncompleteReplicas are the node's replicas that do not count as copies.
	IncompleteReplicas []IncompleteReplica `json:"incomplete_replicas,omitempty"`

	Zone     string `json:"zone,omitempty"`
	Proxy    bool   `json:"proxy,omitempty"`
	Draining bool   `json:"draining,omitempty"`
	// History is absent for a node that does not answer or holds no messages.
	History *HistoryReach `json:"history,omitempty"`
	// Capacity is absent for a node that does not answer or has just started.
	Capacity *Capacity `json:"capacity,omitempty"`
}

// Answers reports whether the node is known to be a running member, ready or not.
func (n NodeStatus) Answers() bool { return n.State == NodeRunning || n.State == NodeNotReady }

// The states of a node.
const (
	NodeRunning     = "running"
	NodeNotReady    = "not-ready"
	NodeExcluded    = "excluded"
	NodeUnreachable = "unreachable"
	NodeUnknown     = "unknown"
)

// Replication is the state of replication to or from another cluster.
type Replication struct {
	Name  string `json:"name"`  // a standby's name as in /api/link, or a primary's cluster id
	Role  string `json:"role"`  // the other cluster's role: primary or standby
	State string `json:"state"` // replicating, lagging, disconnected, refused, halted or unknown
	// Site is the other cluster's setting site-name, if it has one and has reported it.
	Site string `json:"site,omitempty"`
	// LagSeconds is the age of the oldest entry that the standby lacks; null if that is not known.
	LagSeconds *float64 `json:"lag_seconds"`
	LagEntries uint64   `json:"lag_entries"`
	ContactAge *float64 `json:"contact_age_seconds"` // null if there was no contact
}

// The states of replication.
const (
	ReplicationOK           = "replicating"
	ReplicationLagging      = "lagging"
	ReplicationDisconnected = "disconnected"
	ReplicationRefused      = "refused"
	ReplicationHalted       = "halted"
	ReplicationUnknown      = "unknown"
)

// Problems of nodes, replication and backups.
const (
	ProblemNotReady           = "not-ready"
	ProblemPartition          = "partition"
	ProblemBackupStale        = "backup-stale"
	ProblemBackupUnverified   = "backup-unverified"
	ProblemStandbyAbsent      = "standby-absent"
	ProblemPrimaryUnreachable = "primary-unreachable"
	ProblemLinkRefused        = "link-refused"
	ProblemStandbyLagging     = "standby-lagging"
	ProblemStandbyUnhealthy   = "standby-unhealthy"
	ProblemPrimaryUnhealthy   = "primary-unhealthy"
	ProblemConfirmsBlocked    = "confirms-blocked"
	ProblemAsyncVhosts        = "asynchronous-vhosts"
	ProblemStandbyUnfit       = "standby-cannot-serve"
	ProblemSidecarStranded    = "sidecar-cannot-reach-standby"
	ProblemSettingsNotInForce = "settings-not-in-force"
	ProblemBackupEnded        = "backup-ended"
	ProblemConfirmsDegraded   = "confirms-degraded"
	ProblemFenced             = "fenced"
	ProblemRejoinBlocked      = "rejoin-blocked"
	ProblemLostTailFile       = "lost-tail-file"
	ProblemLostTail           = "lost-tail"
)
