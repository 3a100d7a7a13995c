package node

import (
	"fmt"
	"time"
)

// troubled returns an error if a group has stopped or is stalled. Anyone may read it at
// /health/ready, so it names neither vhost nor user.
func (n *Node) troubled() error {
	for _, id := range n.groups {
		g := n.raft.Group(id)
		if g.Status().Error != "" {
			return fmt.Errorf("group %d has stopped", id)
		}
		if entry, stalled := g.Stalled(); stalled {
			return fmt.Errorf("group %d is stalled at entry %d", id, entry)
		}
	}
	return nil
}

// lateGroupWait is how long a starting node keeps all clients waiting for its slowest data group.
const lateGroupWait = 5 * time.Second

// servesInPart reports whether a starting node should let clients in without waiting for all of its
// data groups. since is when the system group was first seen registered; servesInPart sets it.
func (n *Node) servesInPart(since *time.Time) bool {
	_, missing := n.registered.missing([]uint64{systemGroup})
	if missing || n.standsBy() || !n.formed.Load() {
		return false
	}
	if since.IsZero() {
		*since = time.Now()
	}
	prepared := n.pending.Load() == nil && n.levelOf(systemGroup) > 0
	return n.troubled() != nil || prepared && time.Since(*since) > lateGroupWait
}
