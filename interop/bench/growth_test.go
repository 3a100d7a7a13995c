package bench

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Each group gets a burst of messages at an interval. A burst is one write, so a node's batches,
// and with them its CPU time, hardly depend on how busy the host is.
const (
	burstMessages = 100
	burstEvery    = 100 * time.Millisecond
	burstBytes    = 256
)

// go test ./interop/bench -run GrowthCost -count=1 -v -args -measure [-duration=10s]
//
// TestGrowthCost measures each node's CPU time with as many groups as nodes, and the same load on
// every group; and then the cost of idle groups with and without a replica. Without -measure it
// shows that this can be measured.
func TestGrowthCost(t *testing.T) {
	sizes := []int{3}
	counts := []int(nil)
	lasts := 3 * burstEvery
	if *measuring {
		sizes, counts, lasts = []int{3, 5, 7}, []int{3, 63}, *duration
	}
	for _, size := range sizes {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			c := startGrown(t, size, size)
			for i := range size {
				must(t, harness.MakeVhost("http://"+c.Node(1).Admin, fmt.Sprint("v", i)))
			}
			c.settle()
			idle := c.idle(lasts)
			c.load("clients at the leader", lasts, idle, func(g harness.Group, _ int) int { return int(g.Leader) })
			c.load("clients elsewhere", lasts, idle, c.elsewhere)
		})
	}
	for _, groups := range counts {
		t.Run(fmt.Sprint("proxy and ", groups, " groups"), func(t *testing.T) {
			c := startGrown(t, 3, groups)
			must(t, c.JoinProxy(t.Context(), 4))
			time.Sleep(lasts) // let the start-up work finish
			c.idle(lasts)
		})
	}
}

func startGrown(t *testing.T, nodes, groups int) grown {
	return grown{t, harness.Start(t, harness.Options{Nodes: nodes, Spare: 1, Direct: true, Args: []string{"--groups", fmt.Sprint(groups)}})}
}

type grown struct {
	t *testing.T
	*harness.Cluster
}

// settle waits until the cluster plans no more moves of replicas or leaders. Leaders move only
// every 30 s.
func (c grown) settle() {
	must(c.t, harness.Await(10*time.Minute, func(ctx context.Context) error {
		var p struct{ Moves, Plan []any }
		if err := c.Node(1).Get(ctx, "/api/cluster/placement", &p); err != nil || !*measuring {
			return err
		}
		leaderless := 0
		for _, g := range c.groups() {
			if g.Leader == 0 {
				leaderless++
			}
		}
		if len(p.Moves)+len(p.Plan)+leaderless > 0 {
			time.Sleep(time.Second) // the request is expensive
			return fmt.Errorf("%d groups have no leader, and the moves are %v", leaderless, p)
		}
		return nil
	}))
}

func (c grown) groups() map[uint64]harness.Group {
	groups, err := c.Node(1).Groups(c.t.Context())
	must(c.t, err)
	return groups
}

// elsewhere returns a node for one of a group's clients: one without a replica if there is any, as
// for nearly all clients of a large cluster, and otherwise a follower.
func (c grown) elsewhere(g harness.Group, client int) int {
	var ids []int
	for i := range c.Members() {
		id := (int(g.Leader)+i)%len(c.Members()) + 1
		if !slices.Contains(g.Voters, id) || (len(c.Members()) == len(g.Voters) && id != int(g.Leader)) {
			ids = append(ids, id)
		}
	}
	return ids[client%len(ids)]
}

// spend returns the CPU time of each running node during work, in microseconds.
func (c grown) spend(work func()) []float64 {
	nodes := c.Running()
	used := make([]float64, len(nodes))
	add := func(sign float64) {
		for i, n := range nodes {
			cpu, err := n.CPU()
			must(c.t, err)
			used[i] += sign * float64(cpu.Microseconds())
		}
	}
	add(-1)
	work()
	add(1)
	return used
}

func divided(values []float64, by float64) string {
	var texts []string
	sum := 0.0
	for _, v := range values {
		texts, sum = append(texts, fmt.Sprintf("%.1f", v/by)), sum+v/by
	}
	return fmt.Sprintf("%s (mean %.1f, sum %.1f)", strings.Join(texts, " "), sum/float64(len(values)), sum)
}

// idle returns each node's CPU time without clients, in microseconds a second.
func (c grown) idle(lasts time.Duration) []float64 {
	groups, begin := c.groups(), time.Now()
	used := c.spend(func() { time.Sleep(lasts) })
	for i := range used {
		used[i] /= time.Since(begin).Seconds()
	}
	c.t.Logf("idle with %d data groups, node %d leads the system group: ms of CPU a second by node: %s",
		len(groups)-1, groups[0].Leader, divided(used, 1000))
	return used
}

// load runs a publisher and a consumer in one vhost of each group, at the nodes that place chooses.
func (c grown) load(name string, lasts time.Duration, idle []float64, place func(g harness.Group, client int) int) {
	var vhosts []struct {
		Name  string
		Group uint64
	}
	must(c.t, c.Node(1).Get(c.t.Context(), "/api/vhosts", &vhosts))
	groups, flows := c.groups(), map[uint64]*flow{}
	for _, v := range vhosts {
		if g := groups[v.Group]; flows[v.Group] == nil && v.Name != "/" {
			flows[v.Group] = newFlow(c.t, v.Name, c.Node(place(g, 0)), c.Node(place(g, 1)))
			defer flows[v.Group].close()
		}
	}
	if len(flows) != len(groups)-1 {
		c.t.Fatalf("the vhosts are in %d of %d groups", len(flows), len(groups)-1)
	}
	run := func(bursts int) {
		var all errgroup.Group
		for _, f := range flows {
			all.Go(func() error { return f.run(c.t.Context(), bursts) })
		}
		must(c.t, all.Wait())
	}
	run(2)
	bursts, begin := int(lasts/burstEvery), time.Now()
	used := c.spend(func() { run(bursts) })
	messages := float64(bursts * burstMessages * len(flows))
	took := time.Since(begin).Seconds()
	for i := range used {
		used[i] -= idle[i] * took
	}
	c.t.Logf("%s, %.0f messages/s: µs of CPU per message above idle, by node: %s", name, messages/took, divided(used, messages))
}

// corked is a connection that buffers its writes while the field holding is set, so that they can
// be sent as one.
type corked struct {
	net.Conn
	holding atomic.Bool
	mu      sync.Mutex
	held    []byte
}

func (c *corked) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held = append(c.held, b...); c.holding.Load() {
		return len(b), nil
	}
	_, err := c.Conn.Write(c.held)
	c.held = c.held[:0]
	return len(b), err
}

// flow is a publisher and a consumer of one queue.
type flow struct {
	connections []*amqp.Connection
	socket      *corked // the publisher's socket
	publisher   *amqp.Channel
	confirms    chan amqp.Confirmation
	deliveries  <-chan amqp.Delivery
}

func newFlow(t *testing.T, vhost string, publishAt, consumeAt *harness.Node) *flow {
	f := &flow{}
	open := func(n *harness.Node) *amqp.Channel {
		conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost, Dial: func(network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			f.socket = &corked{Conn: conn}
			return f.socket, err
		}})
		must(t, err)
		f.connections = append(f.connections, conn)
		ch, err := conn.Channel()
		must(t, err)
		return ch
	}
	consumer := open(consumeAt)
	_, err := consumer.QueueDeclare("q", true, false, false, false, nil)
	must(t, err)
	must(t, consumer.Qos(10*burstMessages, 0, false))
	f.deliveries, err = consumer.Consume("q", "", false, false, false, false, nil)
	must(t, err)
	f.publisher = open(publishAt)
	must(t, f.publisher.Confirm(false))
	f.confirms = f.publisher.NotifyPublish(make(chan amqp.Confirmation, burstMessages))
	return f
}

func (f *flow) close() {
	for _, conn := range f.connections {
		_ = conn.Close()
	}
}

func (f *flow) run(ctx context.Context, bursts int) error {
	tick := time.NewTicker(burstEvery)
	defer tick.Stop()
	for range bursts {
		if err := f.burst(ctx); err != nil {
			return err
		}
		<-tick.C
	}
	return nil
}

// burst publishes, and returns when every message is confirmed, consumed in order and acknowledged.
func (f *flow) burst(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	body := make([]byte, burstBytes)
	for i := range burstMessages {
		body[0] = byte(i)
		f.socket.holding.Store(i < burstMessages-1)
		if err := f.publisher.PublishWithContext(ctx, "", "q", false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}); err != nil {
			return err
		}
	}
	var last amqp.Delivery
	for confirmed, consumed := 0, 0; confirmed < burstMessages || consumed < burstMessages; {
		select {
		case c := <-f.confirms:
			confirmed++
			if !c.Ack {
				return fmt.Errorf("message %d is not confirmed", c.DeliveryTag)
			}
		case last = <-f.deliveries:
			if len(last.Body) != burstBytes || int(last.Body[0]) != consumed {
				return fmt.Errorf("delivery %d of a burst is %x", consumed, last.Body)
			}
			consumed++
		case <-ctx.Done():
			return fmt.Errorf("%d confirms and %d deliveries of a burst: %w", confirmed, consumed, ctx.Err())
		}
	}
	return last.Ack(true)
}
