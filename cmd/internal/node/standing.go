package node

// excluded returns the cause and the remedy if this node's data directory keeps it out of its cluster.
func (n *Node) excluded() error {
	for _, f := range n.raft.Faults() {
		if f.Node == n.cfg.NodeID {
			return f
		}
	}
	return nil
}
