package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

const (
	probeFile = "probe" // in the log's directory

	// blamedDelay is how long a write must wait before the disk is named as the reason why a node is
	// not ready.
	blamedDelay = time.Second

	// hungAfter is how long a write must wait before the node fails its readiness, even if no other node could serve.
	hungAfter = 10 * time.Second

	yieldInterval = time.Second
	yieldTimeout  = 5 * time.Second
	// yieldPause follows a failed transfer, because a group takes no commands during each attempt.
	yieldPause = 30 * time.Second
)

func (n *Node) newDiskMonitor() *nodespeed.Monitor {
	return nodespeed.New(nodespeed.Options{
		FS:          n.dir.FS(),
		ProbePath:   n.dir.Path(datadir.LogDir, probeFile),
		Logger:      n.log,
		Waited:      func() time.Duration { return n.groups.Node().DiskWait() },
		Peers:       func() []nodespeed.Peer { return n.management.Health.PeerDisks() },
		Delays:      func() replication.Delays { return n.groups.Node().TakeDelays() },
		StandbyWait: func() (time.Duration, bool) { return n.gate.TakeWait() },
		Measured:    func(part string, wait time.Duration) { n.metrics.Waited(part, wait) },
		Standby:     func() bool { return n.groups.IsStandby() },
	})
}

// synced notes a sync of the log.
func (n *Node) synced(seconds float64) {
	n.metrics.Synced(seconds)
	n.disk.Synced(time.Duration(seconds * float64(time.Second)))
}

// avoided reports whether a member should be given no leadership, because it is slow.
func (n *Node) avoided(id uint64) bool {
	if id == n.plan.Node {
		return n.disk.Report().Limps()
	}
	return n.disk.PeerAvoided(id)
}

// avoidedAsSource reports whether standbys should read from a faster node than this one.
func (n *Node) avoidedAsSource() bool { return n.avoided(n.plan.Node) }

// peerStalled reports whether a write has been waiting for seconds at another member.
func (n *Node) peerStalled(id uint64) bool { return n.disk.PeerStalled(id) }

// diskDelay returns an error if the disk has just been slow enough to keep the node from serving.
func (n *Node) diskDelay() error {
	if delay := n.disk.Delay(); delay >= blamedDelay {
		return fmt.Errorf("this node's disk barely responds: a write has waited for %v", delay.Round(100*time.Millisecond))
	}
	return nil
}

// diskHangs returns an error while a write has been waiting for very long. Raft takes a node out of service only if
// others can commit, so a single node would stay ready.
func (n *Node) diskHangs() error {
	if waited := n.groups.Node().DiskWait(); waited >= hungAfter {
		return fmt.Errorf("this node's disk barely responds: a write has waited for %v", waited)
	}
	return nil
}

// notServing returns the reason why the node is not registered in a group.
func (n *Node) notServing(group uint64) error {
	if err := n.diskDelay(); err != nil && n.groups.Status(group).Leader != 0 {
		return err
	}
	return n.groups.NotServing(group)
}

// stalled returns the reason why the node is not ready while a group applies nothing.
func (n *Node) stalled(group, entry uint64) error {
	if err := n.diskDelay(); err != nil {
		return fmt.Errorf("group %d is stalled at entry %d: %w", group, entry, err)
	}
	return fmt.Errorf("group %d is stalled at entry %d", group, entry)
}

// yieldTask returns the task with which a slow node gives up its leaderships, and then its sidecars' connections.
func (n *Node) yieldTask() task.Task {
	failedAt := map[uint64]time.Time{} // by group
	released := false                  // only once, because a sidecar that knows no other node comes back
	return task.Every("leaderships on a slow node", yieldInterval, func(ctx context.Context) {
		successors := n.disk.Successors()
		released = released && n.avoided(n.plan.Node)
		if len(successors) == 0 {
			return
		}
		for _, group := range n.groups.All() {
			if !n.groups.Leads(group) || time.Since(failedAt[group]) < yieldPause {
				continue
			}
			if err := yieldLeadership(ctx, n.groups, group, successors); err != nil {
				n.log.Info("the leader was not moved off this slow node", "group", group, "error", err)
				failedAt[group] = time.Now()
			}
		}
		if !released {
			released = true
			n.releaseSidecars()
		}
	})
}

// releaseSidecars makes the protected connections resume, which their sidecars do at a faster node. No application notices.
// A connection without a ticket stays. Its resume could be refused after a change of password, and its sidecar may
// be of a release that would return to this node.
func (n *Node) releaseSidecars() {
	for _, c := range n.clients.Endpoints() {
		if c.Info().Exact {
			c.Close("this node is slow")
		}
	}
}

// yieldLeadership transfers a group to the successor that leads the fewest groups. It does nothing
// if no successor is a voter of the group.
func yieldLeadership(ctx context.Context, set *groups.Set, group uint64, successors []uint64) error {
	voters := set.Status(group).Voters
	candidates := slices.DeleteFunc(slices.Clone(successors), func(id uint64) bool { return !slices.Contains(voters, id) })
	if len(candidates) == 0 {
		return nil
	}
	leads := map[uint64]int{}
	for _, s := range set.Statuses() {
		leads[s.Leader]++
	}
	to := slices.MinFunc(candidates, func(a, b uint64) int { return cmp.Compare(leads[a], leads[b]) })
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	return set.Node().TransferLeader(ctx, group, to)
}
