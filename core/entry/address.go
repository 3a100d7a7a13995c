package entry

// KindNodeAddress is the last kind in the range reserved for sessions.
const KindNodeAddress Kind = 95

// NodeAddress records a node's client address (host:port, or "") and the highest feature level that
// it supports. If both are zero, the record is deleted. It applies only in the cluster named by
// Cluster, not on a standby.
type NodeAddress struct {
	Cluster string
	Node    uint64
	Address string
	Level   uint64
}

// Kind is KindNodeAddress.
func (*NodeAddress) Kind() Kind { return KindNodeAddress }

func (x *NodeAddress) code(c *coder) {
	c.str(&x.Cluster)
	c.u64(&x.Node)
	c.str(&x.Address)
	c.u64(&x.Level)
}
