package harness

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
)

// Options say what kind of cluster a test wants. The zero value is one node.
type Options struct {
	Nodes  int      // 1 if 0
	Args   []string // further arguments of serve
	Env    []string // further environment, KEY=VALUE
	Wrap   func(n *Node) []string
	Direct bool // no proxies between nodes: for measurements
	// Fronts puts one proxy in front of each node, so that partitions stay correct while replicas
	// move; see front.go. Traffic to nodes that join later is never cut.
	Fronts bool
	// Binary is what all nodes run at first, "" for this version's; Node.SetBinary changes it for one.
	Binary string
	// Cuttable nodes can lose their power (CutPower): they run a binary with another file system.
	Cuttable bool
	// Spare nodes get ports, a data directory and proxies but are not members and are not started. One
	// that joins later is reached by its peers without proxies.
	Spare int
	// LinkTokens is a file of tokens with which standbys may read and fence the cluster; "" for none.
	LinkTokens string
	// NodeArgs are further arguments of one node; may be nil.
	NodeArgs func(n *Node) []string
	// Zones are given to the nodes in turn, spares included; nil for none.
	Zones []string
	// FrontEnds opens the listeners for MQTT and STOMP, over TCP and over WebSocket.
	FrontEnds bool
}

// Cluster is a set of nodes and the network between them.
type Cluster struct {
	t       testing.TB
	dir     string
	opts    Options
	nodes   []*Node
	proxies map[pair]*proxy
	gates   map[pair]*gate
	stopped sync.Once
}

// pair is a direction: from one node to another, by id.
type pair struct{ from, to int }

// Start starts a cluster and waits until every node is ready. It ends with the test.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := New(t, o)
	if err := c.startAll(); err != nil {
		t.Fatal(err)
	}
	return c
}

// startAll starts the first members and waits until they are ready.
func (c *Cluster) startAll() error {
	for _, n := range c.Members() {
		if err := n.start(); err != nil {
			return err
		}
	}
	return c.WaitReady(Timeout)
}

// JoinSpares joins the spare nodes to the cluster and promotes them to voters. Members then
// includes them.
func (c *Cluster) JoinSpares(ctx context.Context) error { return c.joinUpTo(ctx, len(c.nodes)) }

func (c *Cluster) joinUpTo(ctx context.Context, last int) error {
	first := c.Node(1)
	for _, n := range c.nodes[c.opts.Nodes:last] {
		if err := n.Start("--join", "http://"+first.Admin); err != nil {
			return err
		}
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
		err := Await(Timeout, func(ctx context.Context) error { // a learner has to catch up first
			_, err := first.Do(ctx, "POST", fmt.Sprintf("/api/cluster/members/%d/promote", n.ID), nil)
			return err
		})
		if err != nil {
			return fmt.Errorf("node %d: %w", n.ID, err)
		}
		c.opts.Nodes++
	}
	return nil
}

// Join starts a spare node with --join and further arguments, such as --zone, and waits until it is
// ready. It is not promoted, and Members does not list it.
func (c *Cluster) Join(ctx context.Context, id int, args ...string) error {
	var urls []string
	for _, m := range c.Members() {
		urls = append(urls, "http://"+m.Admin)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if err := c.Node(id).Start(append([]string{"--join", strings.Join(urls, ",")}, args...)...); err != nil {
		return err
	}
	return c.Node(id).WaitReady(ctx)
}

// JoinProxy joins a spare node to the cluster as a proxy, which holds no replicas.
func (c *Cluster) JoinProxy(ctx context.Context, id int) error {
	return c.Join(ctx, id, "--role", "proxy")
}

// StartNode starts a cluster of one node, and returns the node for its clients. If INTEROP_PROXY is
// set, that is a proxy in front of it.
func StartNode(t testing.TB, o Options) *Node {
	t.Helper()
	if os.Getenv("INTEROP_PROXY") == "" {
		return Start(t, o).Node(1)
	}
	_, proxies := StartWithProxies(t, o, 1)
	return proxies[0]
}

// StartWithProxies starts a cluster, and has further nodes join that hold no replicas.
func StartWithProxies(t testing.TB, o Options, count int) (c *Cluster, proxies []*Node) {
	t.Helper()
	o.Spare += count
	c = Start(t, o)
	proxies = c.nodes[c.opts.Nodes:][:count]
	for _, n := range proxies {
		if err := c.JoinProxy(t.Context(), n.ID); err != nil {
			t.Fatal(err)
		}
	}
	return c, proxies
}

// New prepares a cluster of which no node runs yet.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	o.Nodes = max(1, o.Nodes)
	dir, err := os.MkdirTemp("", "understudy-cluster-")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{t: t, dir: dir, opts: o, proxies: map[pair]*proxy{}, gates: map[pair]*gate{}}
	t.Cleanup(c.Stop)
	binary := o.Binary
	switch {
	case binary != "":
	case o.Cuttable:
		binary = cuttable(t)
	default:
		binary = Binary(t)
	}
	ports := loopback.Addresses(t, 4*(o.Nodes+o.Spare))
	for i := range o.Nodes + o.Spare {
		name := filepath.Join(dir, fmt.Sprintf("node%d", i+1))
		c.nodes = append(c.nodes, &Node{
			ID: i + 1, AMQP: ports[4*i], Admin: ports[4*i+1], Peer: ports[4*i+2], Link: ports[4*i+3], Data: name, Log: name + ".log",
		})
	}
	c.connect()
	for _, n := range c.nodes {
		n.binary, n.args, n.env = binary, c.serve(n), o.Env
		if o.FrontEnds {
			n.openFrontEnds(loopback.Addresses(t, 4))
		}
		if o.Wrap != nil {
			n.wrap = o.Wrap(n)
		}
	}
	return c
}

// connect starts the proxies: one for each ordered pair of nodes, and for each direction a switch
// (gate) that can block or delay traffic.
func (c *Cluster) connect() {
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			if a != b {
				c.gates[pair{a.ID, b.ID}] = newGate()
			}
		}
	}
	if c.opts.Direct {
		return
	}
	if c.opts.Fronts {
		c.startFronts()
		return
	}
	for way, out := range c.gates {
		p, err := startProxy(c.Node(way.to).Peer, out, c.gates[pair{way.to, way.from}])
		if err != nil {
			c.t.Fatal(err)
		}
		c.proxies[way] = p
	}
}

// serve returns a node's arguments. In --cluster, the node's own address is its listener, and the
// other addresses are its proxies to its peers.
func (c *Cluster) serve(n *Node) []string {
	args := []string{
		"serve", "--disk-free-min", "0", "--node-id", fmt.Sprint(n.ID), "--data", n.Data,
		"--amqp", n.AMQP, "--admin", n.Admin, "--peer", n.Peer,
	}
	if len(c.nodes) > 1 && n.ID <= c.opts.Nodes {
		var members []string
		for _, m := range c.Members() {
			members = append(members, fmt.Sprintf("%d=%s", m.ID, c.PeerAddress(n.ID, m.ID)))
		}
		args = append(args, "--cluster", strings.Join(members, ","))
	}
	if c.opts.LinkTokens != "" {
		args = append(args, "--link", n.Link, "--link-hold-disk-percent", "100",
			"--link-serve-token-file", c.opts.LinkTokens, "--link-fence-token-file", c.opts.LinkTokens)
	}
	if zones := c.opts.Zones; len(zones) > 0 {
		args = append(args, "--zone", zones[(n.ID-1)%len(zones)])
	}
	args = append(args, c.opts.Args...)
	if c.opts.NodeArgs != nil {
		args = append(args, c.opts.NodeArgs(n)...)
	}
	return args
}

// PeerAddress returns the address at which node from reaches node to, which is a proxy's if there
// is one.
func (c *Cluster) PeerAddress(from, to int) string {
	if p := cmp.Or(c.proxies[pair{from, to}], c.proxies[pair{0, to}]); p != nil {
		return p.address()
	}
	return c.Node(to).Peer
}

// Node is the node with the id, counted from 1.
func (c *Cluster) Node(id int) *Node { return c.nodes[id-1] }

// Members returns the initial members, without the spare nodes.
func (c *Cluster) Members() []*Node { return c.nodes[:c.opts.Nodes] }

// Running are the nodes whose process runs.
func (c *Cluster) Running() []*Node {
	var running []*Node
	for _, n := range c.nodes {
		if n.Running() {
			running = append(running, n)
		}
	}
	return running
}

// URLs are the AMQP addresses of the initial members.
func (c *Cluster) URLs() []string {
	var urls []string
	for _, n := range c.Members() {
		urls = append(urls, n.URL())
	}
	return urls
}

// WaitReady waits until every running node is ready.
func (c *Cluster) WaitReady(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, n := range c.Running() {
		if err := n.WaitReady(ctx); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
	}
	return nil
}

// KillAll kills every running node with SIGKILL at the same moment.
func (c *Cluster) KillAll() { kill9(c.Running()) }

func kill9(nodes []*Node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(n.Kill9)
	}
	wg.Wait()
}

// Stop stops the cluster before its test ends. It removes the nodes' files unless the test has
// failed.
func (c *Cluster) Stop() { c.stopped.Do(c.stop) }

func (c *Cluster) stop() {
	c.KillAll()
	for _, p := range c.proxies {
		p.close()
	}
	if !c.t.Failed() {
		_ = os.RemoveAll(c.dir)
		return
	}
	for _, n := range c.nodes {
		if _, err := os.Stat(n.Log); err == nil {
			c.t.Logf("node %d, end of %s:\n%s", n.ID, n.Log, n.LogTail(4000))
		}
		_ = os.RemoveAll(n.Data)
	}
}
