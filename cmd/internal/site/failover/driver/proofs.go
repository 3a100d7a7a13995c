package driver

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// prove checks that the site still has its quorums. A primary checks every group. A standby checks
// only the system group, whose leader must keep renewing the primary's lease while another group
// has no quorum.
func (d *Driver) prove(ctx context.Context, s *failover.Site) {
	set, asked, ids := d.o.Groups, d.now(), d.o.Groups.All()
	if s.Standby {
		ids = ids[:1]
	}
	if !d.haveQuorums(ctx, s, ids) {
		return
	}
	status := set.Status(groups.System)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !s.Standby {
		d.proof.proven = asked
	}
	if status.Leader == set.Self() && status.Term == s.Term {
		d.proof.term = s.Term
		d.proof.led = asked
	}
}

// proveStandby checks that every group of a standby has a quorum. A small lag does not show that a
// group could be promoted: the group may be idle, or replicate in another part of a partitioned
// site.
func (d *Driver) proveStandby(ctx context.Context, s *failover.Site) {
	if asked := d.now(); s.Standby && d.haveQuorums(ctx, s, d.o.Groups.All()) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.proof.proven = max(d.proof.proven, asked)
	}
}

// haveQuorums reports whether a quorum of each group answers in time. A standby's node must also
// have applied the system group's entries, which record its attempts to take over and its promises
// not to.
func (d *Driver) haveQuorums(ctx context.Context, s *failover.Site, ids []uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, s.State.Settings.Timeout()/3)
	defer cancel()
	var proven atomic.Int64
	// Asking many groups one after another would exceed the timeout.
	task.Each(d.o.Logger, panics.Link, ids, func(_ int, id uint64) {
		g, err := d.o.Groups.Raft(id)
		if err != nil {
			return
		}
		index, err := g.Committed(ctx)
		if err == nil && s.Standby && id == groups.System {
			err = g.Await(ctx, func() bool { return g.Status().Applied >= index })
		}
		if err == nil && (s.Standby || d.commits(id, index)) {
			proven.Add(1)
		}
	})
	return proven.Load() == int64(len(ids))
}

// stuckAfter is the time without a commit after which a group with waiting entries counts as having no quorum. It
// exceeds a slow disk's syncs, and any commit starts it again, so overload causes no failover.
const stuckAfter = 6 * time.Second

// waitingCommit is a commit index, and the time since which later entries have been waiting.
type waitingCommit struct {
	index uint64
	since time.Time
	// idle is set if this node has no replica, and no reason to assume that entries wait.
	idle bool
}

// commits reports whether a primary's group with a commit index makes progress. Heartbeats need no disk, so a site
// whose disks hang would otherwise keep its role, and serve nobody.
func (d *Driver) commits(group, index uint64) bool {
	status := d.o.Groups.Status(group)
	// A full disk would be full at the standby too.
	waits := (status.Remote || status.LastIndex > index) && d.o.Groups.ReadOnly() == nil
	// A node without a replica cannot see the waiting entries, so it goes by the voters' reports of their disks.
	idle := status.Remote && !d.tooManyDisksHang(status.Voters)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !waits {
		delete(d.waiting, group)
		return true
	}
	if d.waiting == nil {
		d.waiting = map[uint64]waitingCommit{}
	}
	// A standby whose disks hang too would serve nobody sooner, and the failover would only close the clients.
	standbyHangs := d.node.Peer.Stalled && d.now()-d.node.PeerAt < d.site.State.Settings.Timeout()
	w, ok := d.waiting[group]
	if !ok || w.index != index || standbyHangs {
		w = waitingCommit{index: index, since: time.Now()}
	}
	w.idle = idle
	d.waiting[group] = w
	return !w.stuck()
}

// tooManyDisksHang reports whether the disks of so many voters hang that the others are no majority.
func (d *Driver) tooManyDisksHang(voters []uint64) bool {
	hanging := 0
	for _, id := range voters {
		if d.o.PeerStalled != nil && d.o.PeerStalled(id) {
			hanging++
		}
	}
	return hanging > 0 && 2*hanging >= len(voters)
}

func (w waitingCommit) stuck() bool { return !w.idle && time.Since(w.since) >= stuckAfter }
