package replication

import "testing"

// A peer opens two connections at once, so the second handshake can precede the exclusion.
func TestEachHandshakeOfAPeerThatIsAheadShowsTheFork(t *testing.T) {
	var s solo
	s.begin(10, unheard{})
	s.elect(nil, true)
	for i := range uint64(2) {
		if stage, _ := s.greet(2, 11); stage != soloElected {
			t.Errorf("handshake %d of a peer that is ahead passes", i+1)
		}
		if stage, _ := s.greet(3, 10+i); stage != soloOff {
			t.Errorf("handshake %d of a peer that follows this node shows a fork", i+1)
		}
	}
}

func TestANodeWithoutAClusterRecordsNoPositions(t *testing.T) {
	for cluster, want := range map[string]uint64{"": 0, "known": 9} {
		g, _ := bare(1)
		g.log = emptyLog{}
		g.env.blank = func() bool { return true }
		g.env.opts.ClusterID = func() string { return cluster }
		g.takeReminder(2, reminder{mine: logEnd{2, 9}})
		if got := g.env.reached.of(g.id, 2).index; got != want {
			t.Errorf("with the cluster id %q, the recorded index is %d", cluster, got)
		}
	}
}
