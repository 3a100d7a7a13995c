package api

// NewVhostMove is the body of POST /api/vhosts/{vhost}/move. It gives either a destination group or
// a number of fragments.
type NewVhostMove struct {
	ToGroup   uint64 `json:"to_group,omitempty"`
	Fragments int    `json:"fragments,omitempty"`
}

// The steps of a vhost's move. It can be cancelled while it is copying or pausing.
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
	// These fields show how far the vhost's messages have been copied to the new group. Copied counts
	// stored bodies: a message in several queues counts once, and a large one that is stored in
	// several parts counts once per part.
	Messages    uint64 `json:"messages,omitempty"`
	Copied      uint64 `json:"copied,omitempty"`
	CopiedBytes uint64 `json:"copied_bytes,omitempty"`
}

// Running reports whether there is a move, and it has not ended.
func (m *VhostMove) Running() bool {
	return m != nil && m.Step != VhostMoveDone && m.Step != VhostMoveCancelled && m.Step != VhostMoveFailed
}
