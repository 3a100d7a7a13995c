package faulttest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	broker "github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/replication"
)

const (
	dataDir  = "/data"
	logDir   = dataDir + "/" + datadir.LogDir
	storeDir = dataDir + "/" + datadir.StoreDir

	systemGroup = 0
	// followerLagBytes of log are kept for a follower that falls behind.
	followerLagBytes = 192 << 10
	segmentBytes     = 64 << 10
	// timeout bounds every wait; nothing is expected to take nearly as long.
	timeout = time.Minute
)

// groups lists all Raft groups, and vhosts maps each vhost to its group.
var (
	groups = []uint64{systemGroup, 1, 2}
	vhosts = map[string]uint64{"one": 1, "two": 2}
)

// node is a complete node without client ports: its clients attach sessions directly.
type node struct {
	*broker.Node
	id     uint64
	disk   *disk
	host   *simnet.Host
	log    *slog.Logger
	damage *damage.Registry
	raft   *replication.Node
	states map[uint64]*store.Group
	failed chan error // receives the node's fatal error

	checkpoints, installs, evacuated atomic.Int64 // evacuated counts the bodies moved out of the log

	crashed sync.Once
	down    atomic.Bool   // the crash has begun
	up      chan struct{} // closed when start returns
}

// start starts the node from the content of its disk.
func (n *node) start(o broker.Options) (err error) {
	defer close(n.up)
	// A node that takes its data for damaged waits for ever. Its error then has the cause.
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(timeout, cancel).Stop()
	n.Node, err = broker.Start(ctx, o)
	if err != nil {
		return err
	}
	n.raft = n.Groups().Node()
	n.states = map[uint64]*store.Group{}
	for _, r := range n.Groups().Replicas() {
		n.states[r.ID] = r.State
	}
	return nil
}

// fatal ends the node as the process would end. It must not block.
func (n *node) fatal(err error) {
	n.log.Error("the process ends", "error", err)
	select {
	case n.failed <- err:
		go n.crash()
	default:
	}
}

// tuneStore makes the store flush often, and counts its work.
func (n *node) tuneStore(o *store.Options) {
	o.CacheBytes = 1 << 20
	o.MemTableBytes = 64 << 10
	o.Metrics.Checkpoint = func(uint64, int, float64) { n.checkpoints.Add(1) }
	o.Metrics.Evacuated = func(_ uint64, contents int, _ int64) { n.evacuated.Add(int64(contents)) }
}

// tuneRaft makes the node seal, empty and drop segments and make checkpoints all the time. It also
// counts the installed snapshots.
func (n *node) tuneRaft(o *replication.Options) {
	n.damage = o.Damage
	o.ElectionTicks = 100
	o.SegmentBytes = segmentBytes
	o.LogBytesMax = 32 << 10
	o.CheckpointBytes = 32 << 10
	o.FollowerLagBytes = followerLagBytes
	o.Image = nil // the imitated standby is never promoted, so no log is kept for a rewind
	o.ImageDir = ""
	unregistered := o.Observer.Unregistered
	o.Observer.Unregistered = func(group uint64, reason string) {
		if strings.Contains(reason, "snapshot was installed") {
			n.installs.Add(1)
		}
		unregistered(group, reason)
	}
}

// isRegistered reports whether the node knows its cluster and is registered in the groups, and so
// may submit commands.
func (n *node) isRegistered(ids ...uint64) bool {
	_, formed := n.VhostHome("one")
	return formed && !slices.ContainsFunc(ids, func(id uint64) bool { return !n.Groups().Registered(id) })
}

// awaitRegistered waits until the node is registered in the groups.
func (n *node) awaitRegistered(ids ...uint64) error {
	err := waitFor(fmt.Sprintf("node %d is registered in the groups %v", n.id, ids), func() bool { return n.isRegistered(ids...) })
	if err != nil {
		return fmt.Errorf("%w: %+v", err, n.raft.Statuses())
	}
	return nil
}

func (n *node) hasVhost(name string) (has bool) {
	n.states[vhosts[name]].View(func(m *core.View) {
		for _, v := range m.Vhosts() {
			has = has || v.Name == name
		}
	})
	return has
}

// crash stops the node abruptly, like a power cut, and its clients lose their sessions. Clone the
// disk first, so that any later writes are lost.
func (n *node) crash() {
	n.crashed.Do(func() {
		<-n.up
		if n.Node == nil {
			return // the start has failed, and has tidied up
		}
		n.down.Store(true)
		n.host.Crash()
		for _, id := range groups {
			n.Broker().Unregistered(id, "the process has ended")
		}
		now, cancel := context.WithCancel(context.Background())
		cancel()
		broken := n.disk.freeze()
		if broken {
			// The store cannot be closed, and stays open for clients that still read bodies. The rest stops
			// in the background, because it may wait for work on the failed disk, which blocks forever.
			go func() { _ = n.raft.Stop(now) }()
			go n.Tasks().Stop()
			return
		}
		_ = n.Stop(now) // returns at once, and continues in the background
		if err := waitFor("the node has closed its data directory", n.disk.unlocked); err != nil {
			n.log.Error("the crashed node still runs", "error", err)
		}
	})
}

// waitFor polls until ok returns true, or returns an error after the timeout.
func waitFor(what string, ok func() bool) error {
	for end := time.Now().Add(timeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("not within %v: %s", timeout, what)
		}
	}
	return nil
}
