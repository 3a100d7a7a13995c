package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
)

// balanceNewClusters is whether a new cluster begins with balancing on.
const balanceNewClusters = true

func (n *Node) newMover() *mover.Service {
	return mover.New(mover.Options{
		Groups: n.groups, Dir: n.dir, Logger: n.log,
		Zone: n.cfg.Zone, Weight: n.cfg.Weight, Proxy: n.cfg.Proxy(), ReplaceAfter: n.cfg.ReplaceAfter(),
		Disk: n.diskUsage, Slow: n.avoided,
	})
}

// diskUsage measures the disk for the placement of replicas. It returns zeros if the operator has
// turned the limit of the disk off.
func (n *Node) diskUsage() (used, size uint64) {
	r := n.alarms.Measure()
	if n.o.Live.Now().Alarms().DiskBytes(r) == 0 {
		return 0, 0
	}
	return r.DiskTotal - min(r.DiskFree, r.DiskTotal), r.DiskTotal
}

// unserved returns the first of the groups that this node should be registered in and is not, if any.
func (n *Node) unserved(ids []uint64) (group uint64, found bool) {
	for _, id := range ids {
		if n.groups.Awaited(id) && !n.mover.Arriving(id) {
			return id, true
		}
	}
	return 0, false
}
