package replication

import (
	"slices"
	"testing"
)

// The node's clients cannot be served meanwhile. While it stays registered, their consumers keep their
// deliveries.
func TestARebuildThatWaitsForAFullDiskEndsTheRegistration(t *testing.T) {
	g, net := bare(1)
	g.leader = 2
	g.registration(1, 1, registered{node: 1, incarnation: 7, nonce: g.me.nonce})
	g.rebuilding = true
	for _, full := range []bool{false, true} {
		if full {
			g.env.diskWatchdog.fullTicks.Store(uint64(2 * g.env.opts.ElectionTicks))
		}
		g.tick()
		if ended := g.me.incarnation == 0 && len(net.sent) > 0; ended != full {
			t.Errorf("with a full disk (%t): incarnation %d, %d frames for the leader", full, g.me.incarnation, len(net.sent))
		}
	}
}

// The node learns of no election during a rebuild, and the new leader may have joined the group meanwhile.
func TestARebuildThatWaitsForAFullDiskKeepsAskingEveryNode(t *testing.T) {
	const newLeader = 4
	g, net := bare(1)
	g.leader = 2
	g.env.cluster.Store(&clusterMembers{ids: []uint64{1, 2, 3, newLeader}})
	g.rewatch()
	g.registration(1, 1, registered{node: 1, incarnation: 7, nonce: g.me.nonce})
	g.rebuilding = true
	g.env.diskWatchdog.fullTicks.Store(uint64(2 * g.env.opts.ElectionTicks))
	for round := range 3 {
		net.to = nil
		for range g.env.opts.ElectionTicks {
			g.tick()
		}
		if !slices.Contains(net.to, newLeader) {
			t.Errorf("in election timeout %d, the node has asked only %v", round, net.to)
		}
	}
}

func TestAFullDiskEndsARegistrationWithoutAReplicaOnce(t *testing.T) {
	g, _ := bare(1)
	g.members = membership{}
	tooLong := uint64(2 * g.env.opts.ElectionTicks)
	for i, step := range []struct {
		fullTicks uint64
		ends      bool
	}{{0, false}, {1, false}, {tooLong, true}, {tooLong + 1, false}, {0, false}, {tooLong, true}} {
		g.me.incarnation = 7
		g.env.diskWatchdog.fullTicks.Store(step.fullTicks)
		g.tickDisk()
		if ended := g.me.incarnation == 0; ended != step.ends {
			t.Errorf("step %d: the registration has ended: %t", i, ended)
		}
	}
}
