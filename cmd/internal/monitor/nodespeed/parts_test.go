package nodespeed

import (
	"runtime"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/replication"
)

func (n *testNode) delays() replication.Delays {
	return replication.Delays{
		Scheduling: time.Duration(n.late.Load()),
		Network:    time.Duration(n.network.Load()),
		HasNetwork: true,
		Lossy:      n.lossy.Load(),
		Traffic:    n.traffic.Add(n.bytesPerStep.Load()),
	}
}

func (n *testNode) processorTime() time.Duration {
	if n.computes.Load() {
		n.used.Add(int64(stepInterval) * int64(runtime.GOMAXPROCS(0)))
	}
	return time.Duration(n.used.Load())
}

func (c cluster) sendHeavyTraffic() {
	for _, n := range c {
		n.bytesPerStep.Store(2 * busyBytes)
	}
}

func TestOnlyThePartThatIsSlowIsNamed(t *testing.T) {
	const wait = int64(450 * ms)
	type verdict struct{ disk, processor, network, avoided bool }
	for name, x := range map[string]struct {
		harm func(cluster)
		want verdict
	}{
		"narrow link": {func(c cluster) { c[0].network.Store(wait) }, verdict{network: true, avoided: true}},
		"starved, which delays everything": {func(c cluster) {
			c[0].late.Store(wait)
			c[0].network.Store(wait)
			c[0].sync.Store(wait)
		}, verdict{processor: true, avoided: true}},
		"all are starved": {func(c cluster) {
			for _, n := range c {
				n.late.Store(2 * wait)
			}
		}, verdict{processor: true}},
		"the others have slow disks": {func(c cluster) {
			c.setSyncs(fast, slow, slow)
			time.Sleep(noticeTime)
			c[0].network.Store(2 * wait)
		}, verdict{network: true}},
		"overloaded": {func(c cluster) {
			c[0].late.Store(2 * wait)
			c[0].network.Store(4 * wait)
			c[0].computes.Store(true)
			c.sendHeavyTraffic()
		}, verdict{}},
		"overloaded on a shared host": {func(c cluster) {
			c[0].late.Store(wait / 2)
			c.sendHeavyTraffic()
		}, verdict{}},
		"starved under heavy traffic": {func(c cluster) {
			c[0].late.Store(wait)
			c.sendHeavyTraffic()
		}, verdict{processor: true, avoided: true}},
		"loss at one node": {func(c cluster) {
			c[0].network.Store(wait)
			c[0].lossy.Store(true)
		}, verdict{network: true, avoided: true}},
		"loss on all paths, which only the leader feels": {func(c cluster) {
			c[0].network.Store(wait)
			for _, n := range c {
				n.lossy.Store(true)
			}
		}, verdict{}},
	} {
		withCluster(t, 3, func(t *testing.T, c cluster) {
			x.harm(c)
			time.Sleep(noticeTime)
			r := c[0].Report()
			got := verdict{r.Slow, r.Scheduling.Slow, r.Network.Slow, r.Limps()}
			if got != x.want || c[1].PeerAvoided(1) != got.avoided || (len(c[0].Successors()) > 0) != got.avoided {
				t.Errorf("%s: the report is %+v, and the successors are %v", name, r, c[0].Successors())
			}
		})
	}
}

// The link is slow exactly while its node has work.
func TestANodeThatRelapsesStaysAvoidedForLonger(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c cluster) {
		moves := 0
		for range 600 {
			avoided := c[0].Report().Limps()
			if avoided && c[0].network.Swap(0) != 0 {
				moves++
			} else if !avoided {
				c[0].network.Store(int64(slow))
			}
			time.Sleep(time.Second)
		}
		if moves < 2 || moves > 6 { // there are 15 without the longer recoveries
			t.Errorf("the work has moved %d times in ten minutes", moves)
		}
	})
}

func TestHeavyTrafficClearsOnlyANodeThatHasRecovered(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c cluster) {
		c[0].late.Store(int64(450 * ms))
		time.Sleep(noticeTime)
		c.sendHeavyTraffic()
		time.Sleep(4 * noticeTime)
		if r := c[0].Report(); !r.Limps() {
			t.Errorf("a node that is still starved reports %+v", r)
		}
		c[0].late.Store(0)
		time.Sleep(noticeTime)
		if r := c[0].Report(); r.Limps() {
			t.Errorf("a node that has recovered reports %+v", r)
		}
	})
}

func TestAStandbyThatStallsInEveryOtherSecondIsSlow(t *testing.T) {
	var v standby
	var part Part
	for step := range 25 {
		part = v.assess(sample{taken: true, wait: fast + time.Duration(step%2)*60*ms})
	}
	if !part.Slow {
		t.Errorf("the standby's state is %+v", part)
	}
}

func TestTheStandbyIsNotBlamedForLossWithinThePrimary(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, c cluster) {
		c[0].held.Store(int64(slow))
		for _, lossy := range []bool{true, false} {
			c[0].lossy.Store(lossy)
			time.Sleep(noticeTime)
			if part := c[0].Report().Standby; part.Slow == lossy {
				t.Errorf("with a lossy network (%t), the standby's state is %+v", lossy, part)
			}
		}
	})
}
