package node

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/mover"
)

// balanceNewClusters says whether a new cluster begins with balancing on.
const balanceNewClusters = true

func (n *Node) newMover() *mover.Service {
	return mover.New(mover.Options{
		Groups: n.groups, Dir: n.dir, Logger: n.log,
		Zone: n.cfg.Zone, Weight: n.cfg.Weight, Proxy: n.cfg.Proxy(), ReplaceAfter: n.cfg.ReplaceAfter(),
		Down:         func(id uint64) time.Duration { return n.management.Down(id) },
		Disk:         n.diskUsage,
		MayRetire:    n.mayRetire,
		ReadOnly:     func() error { return n.site.ReadOnly() },
		Clients:      func() int { return n.clients.Open() },
		CloseClients: func(count int, reason string) { n.clients.CloseSome(count, reason) },
	})
}

// diskUsage returns zeros if the operator has turned the limit of the disk off.
func (n *Node) diskUsage() (used, size uint64) {
	r := n.alarms.gauges()
	if n.cfg.Alarms().DiskBytes(r) == 0 {
		return 0, 0
	}
	return r.DiskTotal - min(r.DiskFree, r.DiskTotal), r.DiskTotal
}

// mayRetire returns the reason why a node must keep its replica of a group for now, or nil.
func (n *Node) mayRetire(ctx context.Context, group, node uint64) error {
	for _, check := range []func(context.Context, uint64, uint64) error{n.streams.copied, n.site.MayRetire} {
		if err := check(ctx, group, node); err != nil {
			return err
		}
	}
	return nil
}

// unserved returns the first group that this node should be registered in and is not, if any.
func (n *Node) unserved() (group uint64, found bool) {
	for _, id := range n.groups.All() {
		if n.groups.Awaited(id) && !n.mover.Arriving(id) {
			return id, true
		}
	}
	return 0, false
}
