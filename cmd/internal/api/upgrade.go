package api

import "fmt"

// Upgrade is /api/upgrade: the progress of a rolling upgrade.
type Upgrade struct {
	Level   uint64   `json:"level"`   // the cluster's feature level, which a node must support to read the log
	Next    uint64   `json:"next"`    // the highest level that any node supports
	At      *int64   `json:"at"`      // when the level will rise automatically, Unix ms; null if blocked or done
	HeldBy  []string `json:"held_by"` // the nodes and standbys that do not support Next
	Readers []Reads  `json:"readers"` // the nodes, and the standbys that the log is kept for

	// PostponedUntil is the time before which the level does not rise automatically, in Unix ms.
	PostponedUntil int64 `json:"postponed_until,omitempty"`
}

// UpgradePostponement is the body of a request that postpones the end of an upgrade.
type UpgradePostponement struct {
	ForSeconds int64 `json:"for_seconds"`
}

// Check returns an error if the time is out of range.
func (p UpgradePostponement) Check() error {
	if p.ForSeconds < 1 || p.ForSeconds > 365*24*3600 {
		return fmt.Errorf("a postponement of %d seconds is out of range: expected 1s to a year", p.ForSeconds)
	}
	return nil
}

// Reads has the feature level that a node, or every node of a standby, supports.
type Reads struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"` // set only for a reachable node
	Level   uint64 `json:"level"`
}
