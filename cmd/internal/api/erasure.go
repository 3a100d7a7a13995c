package api

import "time"

// Erasure is the state of the last request to erase removed content, at every site.
type Erasure struct {
	Requested time.Time     `json:"requested,omitzero"` // zero if there was no request
	Sites     []SiteErasure `json:"sites"`              // this site first
	// Remaining names up to 20 places that still held expired messages, or those of a deleted queue, at the request.
	// Their content is not erased. Each text has the remedy.
	Remaining []string `json:"remaining,omitempty"`
	// Backups are the automatic backups that began before the request, or all of them for an estimate.
	// They are listed only with backups=true.
	Backups      []EarlierBackup `json:"backups,omitempty"`
	BackupsIn    string          `json:"backups_in,omitempty"`    // their destination
	BackupsError string          `json:"backups_error,omitempty"` // why they are unknown
}

// SiteErasure is one cluster's part of an Erasure.
type SiteErasure struct {
	Cluster string        `json:"cluster"`
	Name    string        `json:"name,omitempty"`
	Nodes   []NodeErasure `json:"nodes"` // a site that has not reported has one, without a name
}

// NodeErasure is one node's part of an Erasure.
type NodeErasure struct {
	Node     string `json:"node"`
	State    string `json:"state"`
	Activity string `json:"activity,omitempty"` // what the node is doing, or waits for
	// HistorySeconds is the reach of the message history that the node has lost, or would lose.
	HistorySeconds int64 `json:"history_seconds"`
	// RewrittenBytes is what the node has written to its store and streams meanwhile. In an estimate it is the size
	// of the log and the store.
	RewrittenBytes int64 `json:"rewritten_bytes"`
	// Kept has the paths of the safety copies that no erasure touches.
	Kept []string `json:"kept,omitempty"`
}

// The states of a NodeErasure.
const (
	ErasureEstimate    = "estimate" // nothing was requested
	ErasureWorking     = "working"
	ErasureBlocked     = "blocked"     // the node continues once the cause in Activity has ended
	ErasureUnreachable = "unreachable" // the node erases when it returns
	ErasureDone        = "done"
)

// EarlierBackup is a backup that may have removed content.
type EarlierBackup struct {
	ID    string    `json:"id"`
	Until time.Time `json:"until,omitzero"` // its recovery point
	Bytes int64     `json:"bytes"`
}

// Truncation selects the messages to remove from the start of a stream. Exactly one field must be set.
type Truncation struct {
	BeforeOffset *uint64   `json:"before_offset,omitempty"`
	BeforeTime   time.Time `json:"before_time,omitzero"`
}

// Truncated is the result of a Truncation.
type Truncated struct {
	Removed     uint64 `json:"removed"`
	FirstOffset uint64 `json:"first_offset"` // of the oldest message that is left, or else of the next one
}
