package replication

import "testing"

// A peer opens two connections at once, so the second handshake can precede the exclusion.
func TestEachHandshakeOfAPeerThatIsAheadShowsTheFork(t *testing.T) {
	var s solo
	s.begin(soloElected, 10)
	for i := range uint64(2) {
		if s.greet(2, 11) != soloElected {
			t.Errorf("handshake %d of a peer that is ahead passes", i+1)
		}
		if s.greet(3, 10+i) != soloOff {
			t.Errorf("handshake %d of a peer that follows this node shows a fork", i+1)
		}
	}
}
