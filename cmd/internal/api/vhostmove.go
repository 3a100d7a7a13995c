package api

// NewVhostMove is the body of POST /api/vhosts/{vhost}/move. It has one of the two fields.
type NewVhostMove struct {
	ToGroup   uint64 `json:"to_group,omitempty"`
	Fragments int    `json:"fragments,omitempty"`
}

// The steps of a vhost's move. It can be cancelled during the first two.
const (
	VhostMoveCopying    = "copying"   // messages are copied, while clients work
	VhostMovePausing    = "pausing"   // clients are disconnected, and the rest is copied
	VhostMoveSwitching  = "switching" // the new groups begin to serve
	VhostMoveCleaning   = "cleaning"  // the old copy waits for standbys and backups
	VhostMoveDone       = "done"
	VhostMoveCancelling = "cancelling"
	VhostMoveCancelled  = "cancelled"
	VhostMoveFailed     = "failed"
)

// VhostMove is a vhost's present or last move.
type VhostMove struct {
	Step   string   `json:"step"`
	From   uint64   `json:"from"`
	To     []uint64 `json:"to"`               // one group, or that of each fragment
	Since  int64    `json:"since"`            // Unix ms
	Reason string   `json:"reason,omitempty"` // why the move waits or has failed
	// The progress of the first two steps. Copied counts a message once for all its queues, and a
	// large one once for each piece.
	Messages    uint64 `json:"messages,omitempty"`
	Copied      uint64 `json:"copied,omitempty"`
	CopiedBytes uint64 `json:"copied_bytes,omitempty"`
}

// Running reports whether there is a move, and it has not ended.
func (m *VhostMove) Running() bool {
	return m != nil && m.Step != VhostMoveDone && m.Step != VhostMoveCancelled && m.Step != VhostMoveFailed
}
