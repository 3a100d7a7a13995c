package simulation

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication/durable"
)

// soundNodes returns the nodes of the target site that no fault has stopped or given a bad disk.
func soundNodes(w *World) []*Node {
	return slices.DeleteFunc(slices.Clone(w.Target().Nodes), func(n *Node) bool { return !n.sound() })
}

// harmNode applies a fault to a running node with a working disk, if there is one. Half of the time
// it chooses the leader of some group.
func harmNode(w *World, random *rand.Rand, harm func(*Node) (end func())) (end func()) {
	nodes := soundNodes(w)
	if len(nodes) == 0 {
		return nothing
	}
	n := Pick(random, nodes)
	var groups []api.Group
	if random.IntN(2) == 0 && w.Operator.Get(n, "/api/groups", &groups) == nil && len(groups) > 0 {
		leader := Pick(random, groups).Leader
		if i := slices.IndexFunc(nodes, func(n *Node) bool { return n.Config.NodeID == leader }); i >= 0 {
			n = nodes[i]
		}
	}
	return harm(n)
}

// endProcess is the fault in which a node's process ends in a given way, and is started again.
func endProcess(w *World, random *rand.Rand, how func(*Node)) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		how(n)
		return n.Start
	})
}

// StopNode is the fault in which a node is shut down gracefully, even if that costs a quorum.
func StopNode(w *World, random *rand.Rand) (end func()) { return endProcess(w, random, (*Node).Stop) }

// KillNode is the fault in which a node's process is killed.
func KillNode(w *World, random *rand.Rand) (end func()) { return endProcess(w, random, (*Node).Kill) }

// CrashNode is the fault in which a node crashes.
func CrashNode(w *World, random *rand.Rand) (end func()) { return endProcess(w, random, (*Node).Crash) }

// PowerOffNode is the fault in which a node loses power.
func PowerOffNode(w *World, random *rand.Rand) (end func()) {
	return endProcess(w, random, (*Node).PowerOff)
}

// PowerOffZone is the fault in which a zone loses power. A site without zones is one zone.
func PowerOffZone(w *World, random *rand.Rand) (end func()) {
	zone := Pick(random, w.Target().Nodes).Config.Zone
	nodes := slices.DeleteFunc(soundNodes(w), func(n *Node) bool { return n.Config.Zone != zone })
	for _, n := range nodes {
		n.PowerOff()
	}
	return func() {
		for _, n := range nodes {
			n.Start()
		}
	}
}

// FillDisk is the fault in which a node's disk has no room. A node that has started must recover
// without a restart.
func FillDisk(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, (*Node).fillDisk)
}

func (n *Node) fillDisk() (end func()) {
	w := n.world
	needRoom := []errorfs.OpKind{
		errorfs.OpCreate, errorfs.OpFilePreallocate, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpMkdirAll, errorfs.OpLink,
	}
	w.Eventf("the disk of %s is full", n.Name)
	n.diskFull.Store(true)
	n.failCalls(syscall.ENOSPC, needRoom...)
	return func() {
		w.Eventf("the disk of %s has room again", n.Name)
		n.disk.FailWith(nil)
		n.diskFull.Store(false)
		if n.Running() && n.process.abandoned.Load() && !n.leaving.Load() { // restart a process that has exited, as a supervisor would
			n.Kill()
			n.Start()
		}
	}
}

// FailSyncs is the fault in which a node's disk fails to sync, so that its process exits. The next
// process may find the lost pages in the cache, and a later fault may then take them away.
func FailSyncs(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("the disk of %s fails to sync", n.Name)
		n.diskFails.Store(true)
		n.failCalls(syscall.EIO, errorfs.OpFileSyncData, errorfs.OpFileSync)
		failing := n.disk
		return func() {
			n.Kill()
			failing.Repair()
			if durable.Replace(n.disk, "/probe", nil) != nil { // read-only, because a directory's sync has failed
				w.Eventf("%s is rebooted", n.Name)
				n.reboot(0)
			}
			n.diskFails.Store(false)
			n.Start()
		}
	})
}

func (n *Node) failCalls(err error, kinds ...errorfs.OpKind) {
	n.disk.FailWith(func(op errorfs.Op) error {
		if slices.Contains(kinds, op.Kind) {
			return err
		}
		return nil
	})
}

// SetClockWrong is the fault in which a node's wall clock jumps by up to a day, and later back.
func SetClockWrong(w *World, random *rand.Rand) (end func()) {
	limit := Pick(random, []time.Duration{5 * time.Second, 10 * time.Minute, 24 * time.Hour})
	offset := Between(random, -limit, limit)
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("the clock of %s jumps by %v", n.Name, offset)
		n.clockOffset.Add(int64(offset))
		n.Site.hadWrongClock = true
		return func() {
			w.Eventf("the clock of %s jumps back", n.Name)
			n.clockOffset.Add(-int64(offset))
		}
	})
}
