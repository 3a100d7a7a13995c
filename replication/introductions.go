package replication

import "slices"

// A node learns of new members from the system group's leader. If it was away while that leader
// joined, it would refuse the leader's connections, and so never learn of it. Beacons therefore
// name the system group's voters, and a node admits those that a known member has named.

// takeIntroductions records the voters that a peer has named.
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

// endIntroductionsLocked forgets the introduced nodes of which this node has now learnt from the
// log, and returns those that were removed meanwhile.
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
