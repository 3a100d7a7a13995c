package transport

import "sync"

// firstCluster keeps a node without a cluster id from connecting to two clusters, as the nodes of a
// site are during a rejoin. It would carry the entries and votes of one into the other. Safe from any
// goroutine.
type firstCluster struct {
	mu    sync.Mutex
	id    string
	peers map[uint64]bool // those whose latest hello has named id
}

// choose returns the cluster whose nodes are accepted, after a hello that names one. The choice changes
// only if all its known nodes have left it, and this node has received no data.
func (c *firstCluster) choose(h *Hello, fresh bool) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.peers, h.From)
	if c.id == "" || (fresh && len(c.peers) == 0) {
		c.id = h.Cluster
		c.peers = map[uint64]bool{}
	}
	if c.id == h.Cluster {
		c.peers[h.From] = true
	}
	return c.id
}
