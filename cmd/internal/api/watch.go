package api

import "slices"

// Problem is one row of /api/problems.
type Problem struct {
	ID       string   `json:"id"`       // one of the ids below; the manual has a heading for each
	Severity string   `json:"severity"` // critical: clients wait, or data is in danger; or warning
	Since    int64    `json:"since"`    // Unix ms
	Node     string   `json:"node,omitempty"`
	About    string   `json:"about,omitempty"` // the affected group, certificate or standby
	Vhost    string   `json:"vhost,omitempty"` // set if the problem concerns only this vhost, and not the cluster's health
	Nodes    []string `json:"nodes,omitempty"` // all nodes concerned; Node is the first of them, or empty
	What     string   `json:"what"`
	Why      string   `json:"why"`
	Remedy   string   `json:"remedy"`

	// Next is the command of the remedy, if one command is enough.
	Next *NextCommand `json:"next,omitempty"`
}

// The ids of problems.
const (
	ProblemMemory         = "memory"
	ProblemDisk           = "disk"
	ProblemReadOnly       = "read-only"
	ProblemNoLeader       = "no-leader"
	ProblemGroupStopped   = "group-stopped"
	ProblemStreamLost     = "stream-damaged"
	ProblemWorkLimit      = "work-limit"
	ProblemLimitReached   = "limit-reached"
	ProblemRedelivery     = "redelivery-loop"
	ProblemLettersWait    = "dead-letters-wait"
	ProblemQueuePaused    = "queue-paused"
	ProblemOvertaken      = "position-overtaken"
	ProblemVhostFull      = "vhost-full"
	ProblemSharedID       = "session-conflict"
	ProblemIgnored        = "argument-ignored"
	ProblemShortTTL       = "short-ttl"
	ProblemNodeSilent     = "node-silent"
	ProblemNodeExcluded   = "node-excluded"
	ProblemPeerAddress    = "peer-address"
	ProblemClockSkew      = "clock-skew"
	ProblemClusterTime    = "cluster-time"
	ProblemLinkHalted     = "link-halted"
	ProblemHold           = "hold-running-out"
	ProblemSplitBrain     = "split-brain"
	ProblemCertificate    = "certificate-expires"
	ProblemLoginBackend   = "login-backend-silent"
	ProblemBridge         = "bridge-down"
	ProblemBridgeWaits    = "bridge-waiting"
	ProblemSetAside       = "bridge-set-aside"
	ProblemStranded       = "migration-stranded"
	ProblemMigrationHarms = "migration-blocker"
	ProblemVersions       = "versions-mixed"
	ProblemGuest          = "guest"
	ProblemWeakPassword   = "weak-password"
	ProblemWeakSecret     = "weak-peer-secret"
	ProblemPlainPort      = "port-without-tls"
	ProblemAlone          = "node-alone"
	ProblemSecondCluster  = "second-cluster"
	ProblemRabbitMQ       = "rabbitmq-config"
)

// ProblemSecurity is no problem of its own. On the routes without a login, it stands for all that would guide an attacker.
const ProblemSecurity = "security"

// ClusterProblems returns the problems of a status that concern more than one vhost.
func (s *Status) ClusterProblems() []Problem {
	return slices.DeleteFunc(slices.Clone(s.Problems), func(p Problem) bool { return p.Vhost != "" })
}

// ClusterVerdict returns the verdict without the problems of single vhosts.
func (s *Status) ClusterVerdict() string {
	switch own := s.ClusterProblems(); {
	case len(own) == len(s.Problems):
		return s.Verdict
	case len(own) > 0:
		return own[0].Severity
	case len(s.Unknown) > 0:
		return VerdictUnknown
	}
	return VerdictOK
}

// PublicProblems returns the ids, severities and nodes of problems, as a caller without a login may see them.
func PublicProblems(problems []Problem) (public []Problem) {
	exposed := false
	for _, p := range problems {
		switch p.ID {
		case ProblemGuest, ProblemWeakPassword, ProblemWeakSecret, ProblemPlainPort, ProblemNotEncrypted:
			exposed = true
		default:
			public = append(public, Problem{ID: p.ID, Severity: p.Severity, Nodes: p.Nodes})
		}
	}
	if exposed { // their number and their nodes would tell them apart
		public = append(public, Problem{ID: ProblemSecurity, Severity: Warning})
	}
	return public
}

// The severities of problems, the worst first.
const (
	Critical = "critical"
	Warning  = "warning"
)

// History is /api/history: totals of each node over the last hour or day.
type History struct {
	StepSeconds int      `json:"step_seconds"`
	Fields      []string `json:"fields"`
	// Nodes have samples, the oldest first: their times (Unix ms) and then the fields. A node that
	// does not answer is missing.
	Nodes map[string][][]float64 `json:"nodes"`
	// Totals are samples of the whole cluster, with TotalFields after the time. They outlive any one
	// node. Times at which no node was ready have no sample.
	Totals      [][]float64 `json:"totals"`
	TotalFields []string    `json:"total_fields"`
}

// HistoryTotalFields are the fields of History.Totals. The field "publish" and those after it are
// rates per second.
var HistoryTotalFields = []string{"messages_ready", "messages_unacknowledged", "publish", "deliver_get", "redeliver", "unroutable"}

// HistoryFields name the values that follow the time in a node's sample. The field "publish" and
// those after it are rates per second.
var HistoryFields = []string{
	"messages_ready", "messages_unacknowledged", "queues", "consumers", "connections", "channels", "sessions_attached", "sessions_detached",
	"mem_used", "disk_free", "fd_used", "commit_ms",
	"publish", "confirm", "deliver_get", "redeliver", "ack", "unroutable", "dead_letter", "log_bytes",
}
