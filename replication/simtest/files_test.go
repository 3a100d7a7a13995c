package simtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication"
)

// Disk has no bytes to damage. So this simulation runs three nodes with the real log and transport, on
// simulated disks and in simulated time.

const logDir = "/log"

type fileCluster struct {
	t         *testing.T
	random    *rand.Rand
	logger    *slog.Logger
	network   *simnet.Network
	nodes     []*fileNode
	next      uint64
	confirmed []uint64 // the longest history that any node has applied
	met       map[string]int
}

// image is a node's volume.
type image struct {
	disk       *pagecache.Disk
	checkpoint state
}

type fileNode struct {
	*fileCluster
	id      uint64
	volume  image
	older   image
	host    *simnet.Host
	node    *replication.Node // nil while it is down
	machine *Machine
	damage  *damage.Registry
}

func (c *fileCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *fileCluster) emptyImage() image {
	return image{pagecache.New(c.random.Uint64()), NewMachine().state}
}

func (n *fileNode) name() string { return fmt.Sprint("node", n.id) }

func (n *fileNode) start() {
	if n.node != nil {
		return
	}
	err := n.open()
	if errors.Is(err, damage.ErrUnusable) {
		err = n.startOver()
	}
	n.must(err)
}

// startOver starts the node without its data, as the broker does if that is beyond repair.
func (n *fileNode) startOver() error {
	n.met["unusable logs"]++
	n.crash()
	n.volume = n.emptyImage()
	n.must(replication.MarkLost(n.volume.disk, logDir))
	return n.open()
}

func (n *fileNode) open() (err error) {
	n.machine = NewMachine()
	n.machine.disk = n.volume.checkpoint
	n.machine.Crash()
	n.host = n.network.Host(n.name())
	n.damage = damage.NewRegistry(n.logger)
	peers := map[uint64]string{1: "node1:7000", 2: "node2:7000", 3: "node3:7000"}
	n.node, err = replication.Start(replication.Options{
		NodeID: n.id, Peers: peers, Listen: peers[n.id], Network: n.host,
		FS: n.volume.disk, Dir: logDir, SegmentBytes: 64 << 10, CheckpointBytes: 8 << 10, Damage: n.damage,
		Groups: []uint64{0}, Machines: map[uint64]replication.Machine{0: n.machine}, Codec: Codec(),
		Logger: n.logger.With("node", n.id),
		Fatal:  func(err error) { n.t.Errorf("node %d: %v", n.id, err) },
	})
	return err
}

// synced returns the volume of a running node without its page cache.
func (n *fileNode) synced() image {
	synctest.Wait()
	n.machine.mu.Lock()
	defer n.machine.mu.Unlock()
	return image{n.volume.disk.Cut(), n.machine.disk.clone()}
}

// crash ends the node's process, and discards its page cache.
func (n *fileNode) crash() {
	if n.node == nil {
		return
	}
	n.host.Crash()
	n.volume = n.synced()
	ended, end := context.WithCancel(context.Background())
	end()
	_ = n.node.Stop(ended) // only the abandoned disk is affected
	n.node = nil
}

// work submits values at all nodes for a while, and checks that their histories agree.
func (c *fileCluster) work(steps int) {
	for range steps {
		for _, n := range c.nodes {
			c.next++
			if n.node != nil {
				_ = n.node.Group(0).Submit(Value(c.next), 1) // it fails while the node is not registered
			}
		}
		time.Sleep(time.Duration(c.random.Int64N(int64(4 * tickTime))))
		for _, n := range c.nodes {
			values := n.machine.Values()
			common := min(len(values), len(c.confirmed))
			if !slices.Equal(values[:common], c.confirmed[:common]) {
				c.t.Fatalf("node %d has applied %v, but %v were confirmed", n.id, values, c.confirmed)
			}
			c.confirmed = append(c.confirmed, values[common:]...)
		}
	}
}

// awaitIntact waits until every node has intact files, its vote, and more than the confirmed values.
func (c *fileCluster) awaitIntact() {
	goal := len(c.confirmed)
	for _, n := range c.nodes {
		for began := time.Now(); ; c.work(3) {
			if n.node.Unusable() != nil {
				c.must(n.startOver())
			}
			c.must(n.node.CheckLog(func(int) error { return nil }))
			status, files := n.node.Group(0).Status(), n.damage.Status().Files
			if len(files) == 0 && !status.Durability.Doubtful && len(n.machine.Values()) > goal {
				break
			}
			if time.Since(began) > 3*time.Minute {
				c.t.Fatalf("node %d does not recover: %+v, damaged files %+v", n.id, status, files)
			}
		}
	}
	c.work(2)
	time.Sleep(2 * tickTime) // the end of an amnesia is recorded at the next tick
}

func (n *fileNode) strike(kind diskfault.Kind) {
	n.crash()
	name := "a lost page cache"
	switch kind {
	case diskfault.Kinds:
	case diskfault.Kinds + 1:
		name = "an emptied volume"
		n.volume = n.emptyImage()
	case diskfault.Kinds + 2:
		name = "an older copy"
		n.volume = image{n.older.disk.Cut(), n.older.checkpoint}
	default:
		name = kind.String()
		text, err := diskfault.Strike(n.volume.disk, logDir, kind, n.random)
		n.must(err)
		n.t.Log(text)
	}
	n.t.Logf("node %d has %s", n.id, name)
	n.met[name]++
}

// round strikes one node's volume, while a second node may lag and the third may be down.
func (c *fileCluster) round() {
	order := c.random.Perm(len(c.nodes))
	victim, lagging, holder := c.nodes[order[0]], c.nodes[order[1]], c.nodes[order[2]]
	heal := func() {}
	lags := c.random.IntN(2) == 0
	if lags {
		heal = c.network.Partition([]string{lagging.name()}, []string{victim.name(), holder.name()})
	}
	c.work(c.random.IntN(20))
	holderFails := c.random.IntN(2) == 0
	kind := diskfault.Kind(c.random.IntN(int(diskfault.Kinds) + 3))
	if lags && holderFails && kind == diskfault.ZeroBlock {
		// Zeroed writes of the last second look like unfinished ones, and no running node knows of them.
		// docs/guarantees.md lists that as undetectable.
		time.Sleep(2 * time.Second)
	}
	if holderFails {
		holder.crash()
	}
	victim.strike(kind)
	heal()
	victim.start()
	c.work(c.random.IntN(25))
	if c.random.IntN(3) == 0 {
		victim.crash()
	}
	victim.start()
	holder.start()
	c.awaitIntact()
}

func TestVolumeFaultsInTheFilesOfOneNodeAtATimeLoseNothing(t *testing.T) {
	from, to := uint64(1), *volumeRuns
	if *seedFlag != 0 {
		from, to = *seedFlag, *seedFlag
	}
	met := map[string]int{}
	for seed := from; seed <= to; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withFiles(t, seed, met, func(c *fileCluster) {
				for range 4 {
					c.round()
				}
			})
		})
	}
	t.Log(met)
}

func TestWritesThatVanishWithoutATraceSurviveIfAnotherHolderAnswers(t *testing.T) {
	for seed := range uint64(12) {
		withFiles(t, seed, map[string]int{}, func(c *fileCluster) {
			leader := c.nodes[0].node.Group(0).Status().Leader - 1
			victim, lagging, holder := c.nodes[leader], c.nodes[(leader+1)%3], c.nodes[(leader+2)%3]
			lagging.crash()
			before := victim.synced()
			for goal := len(c.confirmed); len(c.confirmed) == goal; {
				c.work(1)
			}
			holder.crash()
			victim.crash()
			victim.volume = before
			for _, n := range c.nodes {
				n.start()
			}
			c.awaitIntact()
		})
	}
}

func TestANodeThatHasLostItsWholeLogStartsAgainBeforeItHasCaughtUp(t *testing.T) {
	withFiles(t, 1, map[string]int{}, func(c *fileCluster) {
		n := c.nodes[0]
		n.machine.Checkpoint(func(error) {})
		n.crash()
		c.must(n.volume.disk.Remove(logDir + "/0000000000000001.seg"))
		n.start()
		n.crash()
		n.start()
		c.awaitIntact()
	})
}

func withFiles(t *testing.T, seed uint64, met map[string]int, scenario func(*fileCluster)) {
	replay.Run{Test: t.Name(), Seed: seed, Flags: fmt.Sprint("-seed=", seed)}.Do(t, func(t *testing.T) {
		s := newSim(seed)
		c := &fileCluster{t: t, random: s.rng, logger: s.debug, network: simnet.New(time.Millisecond), met: met}
		for id := range uint64(3) {
			n := &fileNode{fileCluster: c, id: id + 1, volume: c.emptyImage()}
			c.nodes = append(c.nodes, n)
			n.start()
			defer n.crash()
		}
		c.awaitIntact()
		for _, n := range c.nodes {
			n.older = n.synced()
		}
		c.awaitIntact()
		time.Sleep(2 * time.Second) // the nodes announce that they are beyond the copies
		scenario(c)
	})
}
