package groupstest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

const (
	// ClusterID is the id of every test cluster.
	ClusterID = "cluster"
	// Data is the only data group, and Vhost is its only vhost.
	Data  = 1
	Vhost = "/"

	vhostID = "vhost"
	timeout = time.Minute
)

// Cluster is the nodes of a test.
type Cluster struct {
	Nodes []*Node // in the order of their ids, which begin at 1

	t       *testing.T
	network *simnet.Network
	peers   map[uint64]string
}

// Run calls test with a cluster that is not started yet, so that the test can register handlers.
func Run(t *testing.T, size int, test func(*testing.T, *Cluster)) {
	t.Helper()
	replay.EmptyPools()
	defer replay.EmptyPools()
	replay.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(timeout) }) // lets goroutines that wait for a timer finish
		c := &Cluster{t: t, network: simnet.New(0), peers: map[uint64]string{}}
		for id := uint64(1); id <= uint64(size); id++ {
			c.peers[id] = hostName(id) + ":7000"
			c.Nodes = append(c.Nodes, openNode(t, id))
		}
		test(t, c)
	})
}

func hostName(id uint64) string { return fmt.Sprint("node", id) }

// Start starts the groups, and creates Vhost. The groups have the level feature.Floor.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.start(c.network.Host(hostName(n.Self())), c.peers)
	}
	c.Await("all nodes are registered", func(n *Node) bool { return n.Registered(groups.System) && n.Registered(Data) })
	c.Apply(groups.System, &entry.ClusterInit{ID: ClusterID})
	c.Apply(groups.System, &entry.VhostPut{ID: vhostID, Name: Vhost, Groups: 1})
	c.Apply(Data, &entry.VhostCreate{ID: vhostID, Name: Vhost})
}

// Apply proposes a command to a group, and lets the cluster settle.
func (c *Cluster) Apply(group uint64, cmd entry.Command) {
	c.t.Helper()
	Must(c.t, c.Nodes[0].Propose(group, entry.Append(nil, cmd)))
	Settle()
}

// Delay makes the other nodes' messages reach a node later.
func (c *Cluster) Delay(to *Node, delay time.Duration) {
	for _, n := range c.Nodes {
		if n != to {
			c.network.SetDelay(hostName(n.Self()), hostName(to.Self()), delay)
		}
	}
}

// MakeStandby gives a group the role of a standby, with its present state and without a primary.
func (c *Cluster) MakeStandby(group uint64) {
	c.t.Helper()
	n := c.Nodes[0]
	// The entry's timestamp changes the fingerprint, so a Tick of the same instant must come first.
	Must(c.t, n.Propose(group, entry.Append(nil, &entry.Tick{})))
	synctest.Wait()
	c.Apply(group, &entry.LinkAttach{Cluster: ClusterID, Source: "primary", Fingerprint: n.Replica(group).State.Fingerprint()})
	c.Await("the group is a standby", func(n *Node) bool { return n.Status(group).Standby })
}

// Await waits until a condition holds on every node.
func (c *Cluster) Await(condition string, holds func(*Node) bool) {
	c.t.Helper()
	end := time.Now().Add(timeout)
	for _, n := range c.Nodes {
		for !holds(n) {
			if time.Now().After(end) {
				c.t.Fatalf("not within %v on node %d: %s", timeout, n.Self(), condition)
			}
			Settle()
		}
	}
}

// Settle lets enough simulated time pass for every replica to apply the commands that were proposed.
func Settle() { time.Sleep(250 * time.Millisecond) }

// Must fails the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
