package faulttest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/replication"
)

// cluster is one or three nodes in this process, on a network of their own.
type cluster struct {
	t       *testing.T
	network *simnet.Network
	power   *power
	disks   map[uint64]*disk
	size    uint64 // the number of initial members, whose ids start at 1
	// wrap puts encryption over a disk. May be nil.
	wrap func(vfs.FS) vfs.FS
	// header replaces the function that writes the header of an entry. May be nil.
	header func([]byte, int64) []byte

	mu    sync.Mutex // guards nodes while clients are running
	nodes map[uint64]*node
}

// newCluster makes a cluster of size nodes over disks, or new disks where that is nil. Nothing runs
// yet.
func newCluster(t *testing.T, size int, disks map[uint64]*vfs.MemFS) *cluster {
	c := &cluster{t: t, network: simnet.New(0), power: &power{}, disks: map[uint64]*disk{}, nodes: map[uint64]*node{}, size: uint64(size)}
	for id := range c.first() {
		mem := disks[id]
		if mem == nil {
			mem = vfs.NewCrashableMem()
		}
		c.disks[id] = newDisk(c.power, mem)
	}
	return c
}

// ids returns the ids of all members in ascending order.
func (c *cluster) ids() []uint64 { return slices.Sorted(maps.Keys(c.disks)) }

// first iterates over the ids of the initial members.
func (c *cluster) first() func(func(uint64) bool) {
	return func(yield func(uint64) bool) {
		for id := uint64(1); id <= c.size; id++ {
			if !yield(id) {
				return
			}
		}
	}
}

// start boots all nodes at once, because one that doubts the end of its log waits for the others. If one fails, it
// stops the others.
func (c *cluster) start() error {
	var wait sync.WaitGroup
	errs := make([]error, len(c.ids()))
	for i, id := range c.ids() {
		wait.Go(func() {
			if err := c.boot(id); err != nil {
				errs[i] = fmt.Errorf("boot of node %d: %w", id, err)
			}
		})
	}
	wait.Wait()
	err := errors.Join(errs...)
	if err != nil {
		c.crash()
	}
	return err
}

// boot boots a node over its disk.
func (c *cluster) boot(id uint64) error {
	o := launch.Options(c.t, c.settings(id))
	n := &node{
		id:     id,
		disk:   c.disks[id],
		host:   c.network.Host(machine(id)),
		log:    o.Logger,
		failed: make(chan error, 1),
		up:     make(chan struct{}),
	}
	o.Network = n.host
	o.FS = n.disk.fs()
	if c.wrap != nil {
		o.FS = c.wrap(o.FS)
	}
	o.Fatal = n.fatal
	o.TuneStore = n.tuneStore
	o.TuneRaft = func(o *replication.Options) {
		n.tuneRaft(o)
		o.Join = id > c.size // the test adds the member itself, because there is no admin port
		o.TickInterval = 5 * time.Millisecond
		if c.size == 1 {
			o.TickInterval = 2 * time.Millisecond
		}
		if c.header != nil {
			o.Codec.AppendHeader = c.header
		}
	}
	if err := n.start(o); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[id] = n
	return nil
}

// settings returns the configuration of a node whose only port is that for its peers.
func (c *cluster) settings(id uint64) config.Config {
	s := config.Default()
	s.NodeID = id
	s.Data = dataDir
	s.Groups = len(groups) - 1
	s.DefaultVhost = "one"
	s.AMQP = ""
	s.Admin = ""
	s.Link = ""
	s.Peer = peerAddress(id)
	s.PeerSecretOptional = true
	s.HistoryBytes = 0 // the message history would retain the log
	s.LinkHoldDiskPercent = 100
	if id <= c.size {
		var members []string
		for member := range c.first() {
			members = append(members, fmt.Sprintf("%d=%s", member, peerAddress(member)))
		}
		s.Cluster = strings.Join(members, ",")
	}
	return s
}

func machine(id uint64) string { return fmt.Sprintf("n%d", id) }

func peerAddress(id uint64) string { return machine(id) + ":7000" }

// running are the nodes that run at present.
func (c *cluster) running() map[uint64]*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.nodes)
}

// form waits until every node is registered in every group, and the vhosts exist.
func (c *cluster) form() error {
	for _, n := range c.nodes {
		if err := n.awaitRegistered(groups...); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	admin := c.nodes[1].Management()
	// Both changes are idempotent, and are repeated if a busy host makes them fail.
	return waitFor("every node has the vhosts, and no replica moves by itself", func() bool {
		_, err := admin.PutVhost(ctx, "guest", "two", api.NewVhost{})
		if err != nil || admin.Placement.SetBalance(ctx, "guest", false) != nil {
			return false
		}
		for _, n := range c.nodes {
			if !n.hasVhost("one") || !n.hasVhost("two") {
				return false
			}
		}
		return true
	})
}

// crash stops all nodes abruptly.
func (c *cluster) crash() {
	var wait sync.WaitGroup
	for _, n := range c.running() {
		wait.Go(n.crash)
	}
	wait.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.nodes)
}

// crashNode stops one node abruptly.
func (c *cluster) crashNode(id uint64) {
	c.nodes[id].crash()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.nodes, id)
}

// failures returns the fatal errors that the nodes have reported.
func (c *cluster) failures() (out []error) {
	for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
		select {
		case err := <-c.nodes[id].failed:
			out = append(out, fmt.Errorf("node %d: %w", id, err))
		default:
		}
	}
	return out
}
