package replication

import "slices"

// A node learns of new members from the system group's leader. If it was away while that leader
// joined, it would refuse the leader's connections, and so never learn of it. The nodes' periodic
// status messages (beacons) therefore name the system group's voters, and a node admits those that
// a known member has named.

// takeIntroductions records the voters that a peer has named, so that this node accepts their
// connections.
func (n *Node) takeIntroductions(from uint64, voters []uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.memberLocked(from) {
		return
	}
	removed := n.conf[n.opts.Groups[0]].removed
	for _, id := range voters {
		if !n.memberLocked(id) && !slices.Contains(removed, id) {
			n.introduced[id] = true
		}
	}
}

// endIntroductionsLocked forgets the nodes that peers had named as voters, once this node has
// learnt of them from the log. It returns those that were removed from the cluster meanwhile.
func (n *Node) endIntroductionsLocked() (gone []uint64) {
	system := n.conf[n.opts.Groups[0]]
	for id := range n.introduced {
		switch {
		case n.memberLocked(id):
			delete(n.introduced, id)
		case slices.Contains(system.removed, id):
			delete(n.introduced, id)
			gone = append(gone, id)
		}
	}
	slices.Sort(gone)
	return gone
}
