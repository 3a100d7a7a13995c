package transport

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// passes reports whether a new frame arrives within a second.
func passes(from, to *end, f Frame) bool {
	before := len(to.frames())
	from.Send(to.opts.Self, f)
	time.Sleep(time.Second)
	return len(to.frames()) > before
}

var (
	heartbeat  = Frame{Kind: Raft, Urgent: true}
	largeBatch = Frame{Kind: Batch, Payload: make([]byte, 4000)}
)

func TestAPeerThatGetsOnlySmallPacketsIsCutOffUntilLargeOnesPass(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		lifts := []func(){network.LimitPackets("n2", "n1", 1400), network.LimitPackets("n3", "n1", 1400)}
		ends[1].Send(1, largeBatch)
		time.Sleep(7 * time.Second)
		for range 10 {
			for _, other := range ends[1:] { // node 3 has sent nothing large
				if passes(other, ends[0], heartbeat) || passes(ends[0], other, heartbeat) || !other.Stuck(1) {
					t.Fatalf("node %d has not cut node 1 off", other.opts.Self)
				}
			}
		}
		if !passes(ends[1], ends[2], largeBatch) {
			t.Error("the healthy nodes have lost each other")
		}
		passes(ends[0], ends[1], largeBatch)
		ends[0].mu.Lock()
		connections := ends[0].connected
		ends[0].mu.Unlock()
		for _, lift := range lifts {
			lift()
		}
		time.Sleep(7 * time.Second)
		if !passes(ends[1], ends[0], largeBatch) || !passes(ends[0], ends[1], heartbeat) || ends[1].Stuck(1) {
			t.Error("the nodes have not found each other again")
		}
		ends[0].mu.Lock()
		defer ends[0].mu.Unlock()
		if ends[0].connected == connections {
			t.Error("node 1 was not told to repeat the batch that was dropped")
		}
	})
}

func TestDataTakesADetourAroundAWrongMTUAndHeartbeatsContinue(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		network.LimitPackets("n1", "n2", 1400)
		ends[0].Send(2, largeBatch)
		for range 20 {
			if !passes(ends[0], ends[1], heartbeat) {
				t.Fatal("a heartbeat is lost")
			}
		}
		if !passes(ends[0], ends[1], largeBatch) || ends[0].Detour(2) != 3 || !ends[0].Stuck(2) {
			t.Errorf("the batch has not taken a detour: %s", ends[0].logged())
		}
	})
}

func TestAWrongMTUIsFoundOnAnIdlePath(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		network.LimitPackets("n1", "n2", 8000)
		time.Sleep(13 * time.Second)
		if !ends[0].Stuck(2) || ends[0].Stuck(3) {
			t.Errorf("the wrong paths are stuck: %s", ends[0].logged())
		}
	})
}

func TestAFrameThatNeedsLongOnANarrowPathIsNotStuck(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		network.LimitBandwidth("n1", "n2", 128<<10)
		ends[0].Send(2, Frame{Kind: Batch, Payload: make([]byte, 1<<20)})
		time.Sleep(10 * time.Second)
		if len(ends[1].frames()) != 1 || ends[0].Stuck(2) {
			t.Errorf("the frame has not arrived: %s", ends[0].logged())
		}
	})
}

func loseOnAllPaths(network *simnet.Network, share float64) {
	for i, path := range [][2]string{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
		network.LosePackets(path[0], path[1], share, uint64(2*i))
		network.LosePackets(path[1], path[0], share, uint64(2*i+1))
	}
}

func TestRandomLossIsNotTakenForAWrongMTU(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		loseOnAllPaths(network, 0.2)
		for range 3000 {
			for _, to := range []uint64{2, 3} {
				ends[0].Send(to, largeBatch)
				if ends[0].Stuck(to) {
					t.Fatalf("node %d counts as stuck: %s", to, ends[0].logged())
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		if !ends[2].Lossy() {
			t.Error("an idle node has not noticed the loss")
		}
	})
}

func TestAWrongMTUIsFoundInSpiteOfRandomLoss(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		network.Partition([]string{"n2"}, []string{"n3"}) // so that there is no detour
		network.LosePackets("n1", "n2", 0.2, 1)
		time.Sleep(lossyFor)
		network.LimitPackets("n1", "n2", 1400)
		ends[0].Send(2, largeBatch)
		time.Sleep(silenceMax + lossyCutAfter + 2*time.Second)
		if !ends[0].Stuck(2) || passes(ends[0], ends[1], heartbeat) {
			t.Errorf("node 2 is not cut off: %s", ends[0].logged())
		}
		if ends[0].Lossy() {
			t.Error("one lossy path counts against a node that has a sound one")
		}
	})
}

func TestANodeThatLosesATenthOfItsPacketsIsLateInMostSeconds(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		network := simnet.New(time.Millisecond)
		ends := connectThree(t, network)
		for i, peer := range []string{"n2", "n3"} {
			network.LosePackets("n1", peer, 0.1, uint64(2*i))
			network.LosePackets(peer, "n1", 0.1, uint64(2*i+1))
		}
		late := map[uint64]int{}
		for range 300 {
			time.Sleep(time.Second)
			for _, e := range ends {
				if wait, _ := e.Delay(); wait >= lateBy {
					late[e.opts.Self]++
				}
			}
		}
		if late[1] < 165 || late[2]+late[3] > 0 {
			t.Errorf("of 300 seconds, the nodes were late in %v", late)
		}
	})
}
