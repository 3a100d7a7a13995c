package replication

import (
	"fmt"
	"sync/atomic"
	"time"
)

// A disk may neither answer nor fail: multipath that queues while there is no path, a network volume whose server is gone. Raft's
// heartbeats do not wait for the disk, so the others go on taking a leader with such a disk for a good one, though it can apply
// nothing, and nor can its clients get anything. So the node watches for how long the log has not answered.

// diskWatchdog tells for how long the same append has been waiting for the log's disk. The log answers in order.
type diskWatchdog struct {
	asked, answered atomic.Uint64 // appends of all groups
	awaited         uint64        // the append whose answer the node's tick waits for
	ticks           atomic.Uint64 // for so many ticks
}

// beat lets a tick pass. With pardon nothing is held against the disk: it has said what it waits for.
func (p *diskWatchdog) beat(pardon bool) (ticks uint64) {
	if pardon || p.answered.Load() >= p.awaited {
		p.awaited = p.asked.Load()
		p.ticks.Store(0)
		return 0
	}
	return p.ticks.Add(1)
}

// beat looks after the log's disk once a tick. A process that was stopped has had no ticks, and does not blame the disk.
func (n *Node) beat() {
	t, before := uint64(n.opts.ElectionTicks), n.diskWatchdog.ticks.Load()
	now := n.diskWatchdog.beat(n.full.Load() != nil)
	lasted := time.Duration(max(now, before)) * n.opts.TickInterval
	switch {
	case now == 2*t:
		n.logger.Error("the disk does not answer: if the others go on without it, this node leads nothing and lets its clients go", "folder", n.opts.Dir)
	case now == 0 && before >= 2*t:
		n.logger.Warn("the disk answers again", "folder", n.opts.Dir, "after", lasted)
	case now > 0 && lasted >= n.opts.DiskSilence:
		n.fatal(fmt.Errorf("the disk with %s has not answered a write for %v: look after the disk, and start the node again", n.opts.Dir, lasted))
	}
}

// tickDisk: where a majority has on its disks what this node's disk does not take, the group is better off without the node.
// One that leads gives way after T. After 2T, as without a leader, the clients are let go, to resume elsewhere: nothing that is
// done for them can be applied here. To ask for a new registration ends the old one with the others, and is answered once the
// disk is back.
func (g *Group) tickDisk() {
	silent, t := g.env.diskWatchdog.ticks.Load(), uint64(g.env.opts.ElectionTicks)
	if silent < t || g.commit <= g.last.index {
		return
	}
	if g.lead != nil {
		g.giveWay()
	} else if silent >= 2*t && g.me.incarnation != 0 {
		g.unregister(fmt.Sprintf("the node's disk has not answered for %v", 2*g.env.electionTime()), ErrUnregistered)
		g.askRegistration()
	}
}
