package nodetest

import (
	"context"
	"math"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// simulated is the machine of the test that Simulate is running, or nil.
var simulated atomic.Pointer[simnet.Host]

// Simulate runs a test in simulated time, on one machine with a simulated network. Its nodes must
// be given Host, and its clients must connect through this package. The test cannot be parallel or
// have subtests. cmd/internal/testing/simulation/DESIGN.md says what stops simulated time.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Setenv("NO_PROXY", "*") // Setenv also rejects a parallel test
	// All timers of a bubble share one context of the race detector, which crashes if two processors
	// use it at once (Go issue 78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	replay.EmptyPools()
	defer replay.EmptyPools()
	defer simulated.Store(nil)
	replay.Test(t, func(t *testing.T) {
		const name = "machine"
		network := simnet.New(0)
		network.SetDelay(name, name, 500*time.Microsecond) // so that time passes while a client is busy
		machine := network.Host(name)
		machine.SetSendBuffer(math.MaxInt) // client libraries hold a mutex while they write
		simulated.Store(machine)
		t.Cleanup(func() { time.Sleep(Timeout) }) // lets goroutines that wait for a timer finish
		test(t)
	})
}

// Host returns the machine of the running test. Outside Simulate it has the real network.
func Host() platform.Host {
	host := platform.Host{FS: sparseFS{vfs.Default}}
	if machine := simulated.Load(); machine != nil {
		host.Network = machine
	}
	return host
}

// Connect is like net.Dial, but uses the simulated network if the test has one.
func Connect(network, address string) (net.Conn, error) {
	return Host().DialContext(context.Background(), network, address)
}

// ConnectFrom connects from one of the loopback addresses, such as 127.0.0.2. It needs Simulate.
func ConnectFrom(t *testing.T, ip, address string) net.Conn {
	t.Helper()
	conn, err := simulated.Load().DialFrom(t.Context(), netip.MustParseAddr(ip), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
