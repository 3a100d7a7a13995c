package replication

import "time"

// Reachable reports whether a peer has sent this node anything within three election timeouts. It
// is meaningful for a leader's peers and while a group has no leader; followers do not talk to each
// other otherwise. A node always reaches itself.
func (n *Node) Reachable(peer uint64) bool {
	if peer == n.opts.NodeID {
		return true
	}
	at := n.heard(peer)
	return at != 0 && n.mono()-at < 3*time.Duration(n.opts.ElectionTicks)*n.opts.TickInterval
}
