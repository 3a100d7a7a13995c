package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// triangle starts the nodes 1 to 3, of which the first two do not reach each other.
func triangle(t *testing.T) (ends []*end, heal func()) {
	network := simnet.New(time.Millisecond)
	heal = network.Partition([]string{"n1"}, []string{"n2"})
	return connectThree(t, network), heal
}

// connectThree starts the nodes 1 to 3 on the machines n1 to n3.
func connectThree(t *testing.T, network *simnet.Network) (ends []*end) {
	for id := uint64(1); id <= 3; id++ {
		e := newEnd(id)
		e.opts.Listen = ":7400"
		e.opts.Network = network.Host(fmt.Sprint("n", id))
		e.start(t)
		for peer := uint64(1); peer <= 3; peer++ {
			e.SetPeer(peer, fmt.Sprint("n", peer, ":7400"))
		}
		ends = append(ends, e)
	}
	time.Sleep(10 * time.Second)
	return ends
}

func TestFramesAndSnapshotsTakeADetourUntilTheDirectPathWorks(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ends, heal := triangle(t)
		for i, want := range []uint64{3, 0} {
			if via := ends[0].Detour(2); via != want {
				t.Fatalf("the detour is %d, want %d", via, want)
			}
			ends[0].Send(2, Frame{Kind: Raft, Urgent: true})
			eventually(t, "the frame arrives", func() bool { return len(ends[1].frames()) == i+1 })
			if err := ends[0].Stream(t.Context(), 2, 1, nil, strings.NewReader("state")); err != nil {
				t.Error(err)
			}
			heal()
			time.Sleep(10 * time.Second)
		}
	})
}

func TestANodeForwardsOnlyToPeersThatItReachesDirectly(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ends, _ := triangle(t)
		for _, to := range []uint64{1, 2, 9} {
			if _, _, err := ends[2].dial(t.Context(), to, 1, roleBulk); err == nil || !strings.Contains(err.Error(), "does not reach") {
				t.Errorf("a detour through node 1 to node %d: %v", to, err)
			}
		}
	})
}
