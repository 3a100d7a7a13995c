package api

import "fmt"

// DrillKeepSecondsMax limits how long the test copy of a standby keeps serving after a failover
// drill: a day.
const DrillKeepSecondsMax = 24 * 3600

// The results of a drill and of its checks.
const (
	DrillPassed  = "passed"
	DrillFailed  = "failed"
	DrillSkipped = "skipped"
)

// NewDrill is the body of POST /api/link/drill.
type NewDrill struct {
	KeepSeconds float64 `json:"keep_seconds"` // how long the copy serves clients after the drill
}

// Check returns an error if the time is out of range.
func (n NewDrill) Check() error {
	if n.KeepSeconds >= 0 && n.KeepSeconds <= DrillKeepSecondsMax {
		return nil
	}
	return fmt.Errorf("keeping the copy for %v seconds is out of range: expected 0 to 24 hours", n.KeepSeconds)
}

// Drill is the progress of a node's newest drill since its start.
type Drill struct {
	ID          string `json:"id"` // "" if there was none
	Running     bool   `json:"running"`
	Step        string `json:"step"`
	CopiedBytes int64  `json:"copied_bytes"`
}

// DrillReport is the result of a drill. The audit log has the SHA-256 of its JSON, exactly as
// GET /api/link/drill/report returns it.
type DrillReport struct {
	ID      string  `json:"id"`
	Result  string  `json:"result"`
	By      string  `json:"by"`
	Started int64   `json:"started"` // Unix ms
	Seconds float64 `json:"seconds"`
	Node    uint64  `json:"node"`
	Cluster string  `json:"cluster"`
	Primary string  `json:"primary"`
	// Version is the running node's version, and CopyVersion that of the installed binary, which ran
	// the test copy of the standby.
	Version     string       `json:"version"`
	CopyVersion string       `json:"copy_version"`
	Level       uint64       `json:"feature_level"`
	Groups      []DrillGroup `json:"groups"`
	Vhosts      []DrillVhost `json:"vhosts"`
	Checks      []DrillCheck `json:"checks"`
	NotTested   []string     `json:"not_tested"`
	// KeptAt is the loopback address at which the test copy of the standby serves AMQP clients until
	// KeptUntil (Unix ms).
	KeptAt    string `json:"kept_at,omitempty"`
	KeptUntil int64  `json:"kept_until,omitempty"`
}

// DrillGroup describes one Raft group in the test copy of the standby.
type DrillGroup struct {
	Group       uint64 `json:"group"`
	Index       uint64 `json:"index"` // the last entry, in the primary's log
	Stamp       int64  `json:"stamp"` // that entry's time, Unix ms
	Fingerprint string `json:"fingerprint"`
	Bytes       int64  `json:"bytes"`
}

// DrillVhost is the content of a vhost in the promoted test copy of the standby.
type DrillVhost struct {
	Name           string `json:"name"`
	Queues         int    `json:"queues"`
	Ready          uint64 `json:"messages_ready"`
	Unacknowledged uint64 `json:"messages_unacknowledged"`
	Sessions       int    `json:"named_sessions"`
}

// DrillCheck is one step of a drill.
type DrillCheck struct {
	Name    string  `json:"name"`
	Result  string  `json:"result"`
	Seconds float64 `json:"seconds"`
	Detail  string  `json:"detail"`
}
