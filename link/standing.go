package link

import "github.com/understudy-mq/understudy/core/entry"

// Role is a group's role in replication between clusters.
type Role string

// The roles of a group.
const (
	Primary  Role = "primary" // the group has never been a standby
	Standby  Role = "standby" // the group replays its primary's log
	Promoted Role = "promoted"
)

// Standing is a group's replication state, as of the last entry that this node has applied.
type Standing struct {
	Role  Role
	Leads bool // this node leads the group
	// Remote is set if this node has no replica. The other fields may then be outdated, or empty.
	Remote bool
	// Added is set if the group was created after the promotion, and so never was a standby.
	Added      bool
	Revived    bool // the group was fenced, and serves again because Source was lost
	Generation entry.Generation
	// The remaining fields describe a standby. After a promotion they keep their last values.
	Source           string // the primary's UUID
	SourceGeneration entry.Generation
	Position         entry.Position
	Stamp            int64  // timestamp of the entry at Position, in Unix ms
	Diverged         string // how this state differs from the primary's, or "" if it does not
	Fence            string // the switchover for which the primary has fenced the group, or ""
	Switch           string // the last switchover that this standby has accepted or cancelled
	Accepted         bool   // this standby will promote itself for Switch
	Cancelled        bool   // this standby will never promote itself for Switch
	Undone           string // the last switchover that the primary has undone in this group, as of Position
	Sessions         int    // number of sessions attached to the primary's nodes, as of Position
}
