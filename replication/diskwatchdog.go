package replication

import (
	"fmt"
	"sync/atomic"
	"time"
)

// A disk can hang without failing: multipath that queues without a path, or a network volume whose
// server is gone. Raft's heartbeats do not wait for the disk, so such a leader looks healthy
// although it can apply nothing and serve nobody. The node therefore times its log's appends.

// diskWatchdog measures how long appends have been waiting without any of them completing. An append's own wait would
// include the sync before it, so a disk would count as hanging at half the limit.
type diskWatchdog struct {
	asked, answered atomic.Uint64 // appends started and completed, of all groups
	awaited         uint64        // the oldest unfinished append at the last tick; a finished one if there was none
	ticks           atomic.Uint64 // ticks for which it has been the oldest
	fullTicks       atomic.Uint64 // how long the disk has been full
	slowUntil       atomic.Int64  // a time of the node's monotonic clock; see slowFor
}

// uncommittedFor is how long a leader waits for a commit that hanging disks prevent.
const uncommittedFor = 10 * time.Second

// slowFor is how long a disk counts as too slow for an election after a write of half an election timeout.
const slowFor = time.Minute

// beat counts a tick and returns the ticks waited. A full disk does not count as stalled.
func (p *diskWatchdog) beat(full bool) (ticks uint64) {
	if full {
		p.fullTicks.Add(1)
	} else {
		p.fullTicks.Store(0)
	}
	if answered := p.answered.Load(); full || answered >= p.awaited {
		p.awaited = min(answered+1, p.asked.Load())
		p.ticks.Store(0)
		return 0
	}
	return p.ticks.Add(1)
}

// DiskWait returns how long the disk has completed none of the log's waiting appends, in whole ticks. It
// returns 0 while the disk is full.
func (n *Node) DiskWait() time.Duration {
	return time.Duration(n.diskWatchdog.ticks.Load()) * n.opts.TickInterval
}

// beat checks the log's disk once per tick. A paused process gets no ticks, so a pause does not
// count against the disk.
func (n *Node) beat() {
	t := uint64(n.opts.ElectionTicks)
	before := n.diskWatchdog.ticks.Load()
	now := n.diskWatchdog.beat(n.full.Load() != nil)
	lasted := time.Duration(max(now, before)) * n.opts.TickInterval
	if now > t/2 {
		n.diskWatchdog.slowUntil.Store(int64(n.mono() + slowFor))
	}
	switch {
	case now == 2*t:
		n.logger.Error("the disk does not respond: if the other nodes have a quorum, this node gives up leadership and disconnects its clients", "directory", n.opts.Dir)
	case now == 0 && before >= 2*t:
		n.logger.Warn("the disk responds again", "directory", n.opts.Dir, "after", lasted)
	case now > 0 && lasted >= n.opts.DiskSilence:
		n.fatal(fmt.Errorf("the disk with %s has not completed a write for %v: check the disk, then restart the node", n.opts.Dir, lasted))
	}
}

// blocksWrites reports whether the disk is full, or has completed no append for so many ticks.
func (p *diskWatchdog) blocksWrites(ticks uint64) bool {
	return p.fullTicks.Load() > 0 || p.ticks.Load() >= ticks
}

// tickDisk takes the node out of service if a majority commits entries while its own disk hangs or
// is full. A leader steps down after one election timeout. After two, the node disconnects its
// clients, so that they resume elsewhere. It then requests a new registration, which ends the old
// one on the other nodes and completes when the disk takes writes again.
func (g *Group) tickDisk() {
	waited := g.env.diskWatchdog.ticks.Load()
	cause := "has not responded"
	full := g.env.diskWatchdog.fullTicks.Load()
	if full > 0 {
		waited = full
		cause = "has taken no writes"
	}
	t := uint64(g.env.opts.ElectionTicks)
	g.me.writable = g.me.writable || full == 0
	// A read-only node cannot submit the ends of its sessions, also in a group that does not need its disk.
	stranded := g.remote() && full > 0 && g.me.writable
	// A replica that lags at a change of the leader learns no commit, because its refusal of the first append waits for
	// the disk. Without offeredCommit, its node would keep the deliveries of its sessions until the disk recovers.
	leftBehind := max(g.commit, g.offeredCommit) > g.last.index
	if waited < t || (!leftBehind && !g.rebuilding && !stranded) {
		return
	}
	if l := g.lead; l != nil {
		// Equally slow followers can be one sync ahead. Their votes would be as slow, and leave the group without a leader.
		othersSlow := full == 0 && l.slowAt != 0 && g.ticks-l.slowAt < 4*t
		if !othersSlow || waited >= 4*t {
			g.giveWay()
		}
	} else if waited >= 2*t && g.me.incarnation != 0 {
		g.unregister(fmt.Sprintf("the node's disk %s for %v", cause, 2*g.env.electionTime()), ErrUnregistered)
		g.askRegistration()
	}
}

// tickCommit deposes a leader that commits nothing because disks hang. Their nodes still answer heartbeats, so Raft would
// keep the leader, and its node would stay ready and keep its clients waiting. Votes need the disks too, so the group
// then has no leader until they respond. A standby has no clients to release, and needs its leaders to grant leases.
func (g *Group) tickCommit() {
	l := g.lead
	if g.commit != l.commit || g.logEnd().index <= g.commit {
		l.commit = g.commit
		l.waitedAt = 0
		return
	}
	if l.waitedAt == 0 {
		l.waitedAt = g.ticks
	}
	waited := time.Duration(g.ticks-l.waitedAt) * g.env.opts.TickInterval
	if waited >= g.env.electionTime()/2 {
		l.slowAt = g.ticks
	}
	if !g.standby && waited >= uncommittedFor && g.someDisksHang() {
		g.logger.Error("giving up leadership: nothing is committed, because the disks of other voters do not respond", "for", waited)
		g.enterTerm(g.term + 1)
	}
}

// someDisksHang reports whether another voter's disk hangs, but not every voter's. Without the first condition a slow
// network would cost the group its leader. Without the second, a pause of shared storage would close all clients, and
// could start a failover to a standby that uses the same storage.
func (g *Group) someDisksHang() bool {
	stalled := g.env.opts.DiskStalled
	if stalled == nil {
		return false
	}
	some, all := false, g.env.diskWatchdog.ticks.Load() >= uint64(g.env.opts.ElectionTicks)
	for _, id := range g.members.raft.GetVoters() {
		if id != g.env.self {
			hangs := stalled(id)
			some = some || hangs
			all = all && hangs
		}
	}
	return some && !all
}
