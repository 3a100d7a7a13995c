package replication

import (
	"context"
	"errors"
	"time"
)

// Reachable reports whether a peer has sent this node anything but beacons within three election
// timeouts. Two followers of a leader exchange nothing else, so the result is meaningful only if
// one of the two nodes leads, or a group has no leader. A node always reaches itself.
func (n *Node) Reachable(peer uint64) bool {
	if peer == n.opts.NodeID {
		return true
	}
	at := n.heard(peer)
	return at != 0 && n.mono()-at < 3*time.Duration(n.opts.ElectionTicks)*n.opts.TickInterval
}

// Silence returns the time since a peer last sent this node anything but its periodic clock
// reading.
func (n *Node) Silence(peer uint64) time.Duration { return n.mono() - n.heard(peer) }

// Absence returns the time since a peer last sent this node anything. It stays below about a second for each running
// member that has a path to this node, whichever nodes lead.
func (n *Node) Absence(peer uint64) time.Duration {
	if peer == n.opts.NodeID {
		return 0
	}
	return n.mono() - max(n.heard(peer), n.clocks.readAt(peer))
}

// Detour returns the third node that forwards this node's connection to a peer, or 0 if there is
// none.
func (n *Node) Detour(peer uint64) (via uint64) {
	if n.wires == nil {
		return 0
	}
	return n.wires.Detour(peer)
}

// Stuck reports whether small packets reach a peer directly, but data does not.
func (n *Node) Stuck(peer uint64) bool { return n.wires != nil && n.wires.Stuck(peer) }

// Claimant returns the address of a node that keeps dialling this one as a member of another cluster, or "".
func (n *Node) Claimant() string {
	if n.wires == nil {
		return ""
	}
	return n.wires.Claimant()
}

// Inquire sends a question to Options.Inquired of the node at a peer address, which may belong to another
// cluster, and returns the answer.
func (n *Node) Inquire(ctx context.Context, address string, question []byte) ([]byte, error) {
	if n.wires == nil {
		return nil, errors.ErrUnsupported
	}
	return n.wires.Inquire(ctx, address, question)
}
