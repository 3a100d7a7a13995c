package api

// Upgrade is /api/upgrade: the progress of a rolling upgrade.
type Upgrade struct {
	Level   uint64   `json:"level"`   // the cluster's feature level, which a node must support to read the log
	Next    uint64   `json:"next"`    // the highest level that any node supports
	At      *int64   `json:"at"`      // when the level will rise automatically, Unix ms; null if blocked or done
	HeldBy  []string `json:"held_by"` // the nodes and standbys that do not support Next
	Readers []Reads  `json:"readers"` // the nodes, and the standbys that the log is kept for
}

// Reads has the feature level that a node, or every node of a standby, supports.
type Reads struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"` // set only for a reachable node
	Level   uint64 `json:"level"`
}
