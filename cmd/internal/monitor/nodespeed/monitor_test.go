package nodespeed

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	ms   = time.Millisecond
	fast = 2 * ms
	slow = 800 * ms
	// noticeTime is the time within which a lasting change of speed must be noticed.
	noticeTime = 30 * time.Second
)

// testNode is a Monitor on a disk whose speed the test sets.
type testNode struct {
	*Monitor
	sync   atomic.Int64 // the time.Duration of each sync
	idle   atomic.Bool  // the log has no syncs
	down   atomic.Bool  // the node is not ready
	probes atomic.Int64

	late, network, held   atomic.Int64 // the time.Duration of the other delays
	bytesPerStep, traffic atomic.Uint64
	lossy                 atomic.Bool
	computes              atomic.Bool // the process uses all its processors
	used                  atomic.Int64
}

type cluster []*testNode

// withCluster runs a test in simulated time, on busy nodes with fast disks.
func withCluster(t *testing.T, size int, test func(*testing.T, cluster)) {
	replay.Test(t, func(t *testing.T) {
		quiet := slog.New(slog.DiscardHandler)
		c := make(cluster, size)
		for i := range c {
			n := &testNode{}
			n.sync.Store(int64(fast))
			n.Monitor = New(Options{
				FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(n.delay)), ProbePath: "probe", Logger: quiet,
				Waited: func() time.Duration { return 0 },
				Peers:  func() []Peer { return c.peersOf(n) },
				Delays: n.delays, ProcessorTime: n.processorTime,
				StandbyWait: func() (time.Duration, bool) { return time.Duration(n.held.Load()), n.held.Load() > 0 },
			})
			c[i] = n
		}
		runner := task.NewRunner(quiet, 0)
		defer runner.Stop()
		for _, n := range c {
			runner.Start(append(n.Tasks(), task.Task{Name: "log", Interval: 10 * ms, Step: n.write})...)
		}
		time.Sleep(noticeTime)
		test(t, c)
	})
}

func (n *testNode) delay(op errorfs.Op) error {
	if op.Kind == errorfs.OpFileSyncData {
		n.probes.Add(1)
		time.Sleep(time.Duration(n.sync.Load()))
	}
	return nil
}

func (n *testNode) write(context.Context) error {
	if took := time.Duration(n.sync.Load()); !n.idle.Load() {
		time.Sleep(took)
		n.Synced(took)
	}
	return nil
}

func (c cluster) peersOf(self *testNode) (peers []Peer) {
	for i, n := range c {
		if n != self {
			peers = append(peers, Peer{ID: uint64(i + 1), Serves: !n.down.Load(), Report: n.Report()})
		}
	}
	return peers
}

func (c cluster) setSyncs(syncs ...time.Duration) {
	for i, sync := range syncs {
		c[i].sync.Store(int64(sync))
	}
}

func (c cluster) String() string {
	var states []string
	for _, n := range c {
		switch r := n.Report(); {
		case r.Avoided:
			states = append(states, "avoided")
		case r.Slow:
			states = append(states, "slow")
		default:
			states = append(states, "ok")
		}
	}
	return fmt.Sprint(states)
}

// stays fails the test unless the nodes have the given states throughout a time.
func (c cluster) stays(t *testing.T, want string, lasting time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < lasting; time.Sleep(stepInterval / 2) {
		if got := c.String(); got != want {
			t.Fatalf("after %v the nodes are %s, want %s", time.Since(began), got, want)
		}
	}
}

// becomes fails the test unless the nodes reach the given states within noticeTime, and keep them.
func (c cluster) becomes(t *testing.T, want string) {
	t.Helper()
	time.Sleep(noticeTime)
	c.stays(t, want, 2*noticeTime)
}

func TestOnlyADiskThatIsSlowerThanAHealthyNodesIsAvoided(t *testing.T) {
	for _, x := range []struct {
		syncs []time.Duration
		want  string
	}{
		{[]time.Duration{slow, fast, fast}, "[avoided ok ok]"},
		{[]time.Duration{100 * ms, fast, fast}, "[avoided ok ok]"},
		{[]time.Duration{2500 * ms, fast, fast}, "[avoided ok ok]"},
		{[]time.Duration{slow, slow, fast}, "[avoided avoided ok]"},
		{[]time.Duration{90 * ms, fast, fast}, "[ok ok ok]"},
		{[]time.Duration{150 * ms, 90 * ms, 50 * ms}, "[ok ok ok]"},
		{[]time.Duration{slow, slow, slow}, "[slow slow slow]"},
		{[]time.Duration{slow, 150 * ms, 150 * ms}, "[slow ok ok]"},
		{[]time.Duration{slow}, "[slow]"},
	} {
		t.Run(fmt.Sprint(x.syncs), func(t *testing.T) {
			withCluster(t, len(x.syncs), func(t *testing.T, c cluster) {
				c.setSyncs(x.syncs...)
				c.becomes(t, x.want)
			})
		})
	}
}

func TestBurstsOfSlowSyncsChangeNothing(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c cluster) {
		for range 10 {
			c.setSyncs(slow)
			c.stays(t, "[ok ok ok]", 10*time.Second)
			c.setSyncs(fast)
			c.stays(t, "[ok ok ok]", 20*time.Second)
		}
	})
}

func TestADiskNearTheLimitDoesNotChangeBackAndForth(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c cluster) {
		c.setSyncs(110 * ms)
		c.becomes(t, "[avoided ok ok]")
		c.setSyncs(70 * ms)
		c.stays(t, "[avoided ok ok]", 2*noticeTime)
	})
}

func TestIdleNodesProbeOnlyWhileADiskSeemsSlow(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, c cluster) {
		c[1].idle.Store(true)
		c.setSyncs(slow)
		time.Sleep(2 * time.Second)
		c[0].idle.Store(true)
		c.becomes(t, "[avoided ok]")
		if !slices.Equal(c[0].Successors(), []uint64{2}) || !c[1].PeerAvoided(1) {
			t.Errorf("the successors are %v, and the peer avoids the node: %v", c[0].Successors(), c[1].PeerAvoided(1))
		}
		c.setSyncs(fast)
		c.becomes(t, "[ok ok]")
		before := c[0].probes.Load() + c[1].probes.Load()
		time.Sleep(noticeTime)
		if probes := c[0].probes.Load() + c[1].probes.Load() - before; probes > 0 {
			t.Errorf("healthy nodes made %d probes", probes)
		}
	})
}

func TestAnIdleNodeOnASharedDiskDoesNotCountAsFaster(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, c cluster) {
		c[1].idle.Store(true)
		for _, sync := range []time.Duration{slow, fast} {
			c.setSyncs(sync, sync)
			for range 2 * noticeTime / stepInterval {
				time.Sleep(stepInterval)
				if c[0].Report().Avoided || c[1].Report().Avoided {
					t.Fatalf("with syncs of %v the nodes are %s", sync, c)
				}
			}
		}
	})
}

func TestASlowNodeIsUsedAgainAtOnceWhenNoHealthyNodeIsLeft(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, c cluster) {
		c.setSyncs(slow)
		c.becomes(t, "[avoided ok]")
		c[1].down.Store(true)
		time.Sleep(2 * stepInterval)
		c.stays(t, "[slow ok]", noticeTime)
	})
}

func TestAPeerThatMeasuresNothingDoesNotCountAsFaster(t *testing.T) {
	v := verdict{of: Report.disk}
	for range 2 * changeSteps {
		v.step(sample{taken: true, wait: slow}, []Peer{{ID: 2, Serves: true}})
	}
	if !v.part.Slow || v.part.Avoided {
		t.Errorf("beside a node without measurements, the report is %+v", v.part)
	}
}
