package nodetest

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// Node is a running node, as far as these functions use one.
type Node interface {
	Started() <-chan struct{}
	Ready() error
	Listeners() []api.Listener
	Stop(context.Context) error
}

// Timeout bounds every wait.
const Timeout = 2 * time.Minute

// Addresses reserves n loopback addresses until the test ends. Under Simulate they come from the
// simulated network, and so are the same in every run.
func Addresses(t *testing.T, n int) []string {
	t.Helper()
	machine := simulated.Load()
	if machine == nil {
		return loopback.Addresses(t, n)
	}
	addresses := make([]string, n)
	for i := range addresses {
		l, err := machine.Listen("tcp", "127.0.0.1:0") // the machine hands out its ports in sequence
		if err != nil {
			t.Fatal(err)
		}
		addresses[i] = l.Addr().String()
		_ = l.Close()
	}
	return addresses
}

// Settings returns the configuration of a node with its own ports and two data groups.
func Settings(t *testing.T, id uint64) config.Config {
	t.Helper()
	c := config.Default()
	c.NodeID = id
	c.Groups = 2
	c.Data = filepath.Join(t.TempDir(), fmt.Sprintf("n%d", id))
	c.AMQP = "127.0.0.1:0"
	c.Admin = "127.0.0.1:0"
	c.Link = "127.0.0.1:0"
	c.Peer = Addresses(t, 1)[0]
	// Ignore free disk space, which depends on the host that runs the tests.
	c.DiskFreeMin = "0"
	c.LinkHoldDiskPercent = 100
	return c
}

// Together returns the Settings of nodes that form one new cluster.
func Together(t *testing.T, nodes int) []config.Config {
	t.Helper()
	list := make([]config.Config, nodes)
	members := make([]string, nodes)
	for i, peer := range Addresses(t, nodes) {
		list[i] = Settings(t, uint64(i+1))
		list[i].Peer, members[i] = peer, fmt.Sprintf("%d=%s", i+1, peer)
	}
	for i := range list {
		list[i].Cluster = strings.Join(members, ",")
	}
	return list
}

// Ready waits until clients are served.
func Ready[N Node](t *testing.T, nodes ...N) {
	t.Helper()
	for i, n := range nodes {
		select {
		case <-n.Started():
		case <-time.After(Timeout):
			t.Fatalf("node %d of %d is not ready: %v", i+1, len(nodes), n.Ready())
		}
	}
}

// Stop stops a node.
func Stop[N Node](t *testing.T, n N) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
}

// Address returns a node's listen address for a protocol, given by RabbitMQ's name, or "" if there
// is none.
func Address(n Node, protocol string) string {
	for _, l := range n.Listeners() {
		if l.Protocol == protocol {
			return net.JoinHostPort(l.IPAddress, strconv.Itoa(l.Port))
		}
	}
	return ""
}

// Eventually waits until a condition holds. It polls less often as time passes.
func Eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(max(10*time.Millisecond, time.Since(began)/20)) {
		if time.Since(began) > Timeout {
			t.Fatalf("not within %v: %s", Timeout, what)
		}
	}
}
