package transport

import (
	"fmt"
	"sync"
)

// firstCluster keeps a node without a cluster id from connecting to two clusters, as the nodes of a
// site are during a rejoin. It would carry the entries and votes of one into the other. Safe from any
// goroutine.
type firstCluster struct {
	mu    sync.Mutex
	id    string
	peers map[uint64]bool // those whose latest hello has named id
	final bool            // one of them has begun to send data
}

// choose returns the cluster whose nodes are accepted, after a hello that names one. The choice changes
// only if all its known nodes have left it, and this node has received no data.
func (c *firstCluster) choose(h *Hello, fresh bool) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.peers, h.From)
	if c.id == "" || (fresh && !c.final && len(c.peers) == 0) {
		c.id = h.Cluster
		c.peers = map[uint64]bool{}
	}
	if c.id == h.Cluster {
		c.peers[h.From] = true
	}
	return c.id
}

// settle makes the choice final and returns it, if the peer belongs to the chosen cluster.
func (c *firstCluster) settle(peer uint64) (id string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.final = c.final || c.peers[peer]
	return c.id, c.peers[peer]
}

// adoptClusterOf must precede the receipt of a peer's entries or snapshot. Data without a cluster id would
// be carried into any cluster after a restart.
func (t *Transport) adoptClusterOf(peer uint64) error {
	if t.opts.Adopt == nil || t.opts.ClusterID() != "" {
		return nil
	}
	id, ok := t.first.settle(peer)
	if !ok { // the cluster is forming
		return nil
	}
	if err := t.opts.Adopt(id); err != nil {
		return fmt.Errorf("record the cluster's id: %w", err)
	}
	return nil
}
