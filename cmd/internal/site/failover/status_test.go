package failover

import (
	"strings"
	"testing"
)

func TestAPrimaryIsProtectedOnlyWhileItKnowsThatItsStandbyCanTakeOver(t *testing.T) {
	for want, change := range map[string]func(*Site, *Node){
		"":                         func(*Site, *Node) {},
		"lease has ended":          func(_ *Site, n *Node) { n.Lease = 1 },
		"is unreachable":           func(_ *Site, n *Node) { n.Heard = 1 },
		"has no leader":            func(_ *Site, n *Node) { n.PeerAt = 1 },
		"primary cannot use":       func(_ *Site, n *Node) { n.Fault = Unreachable },
		"standby cannot use":       func(_ *Site, n *Node) { n.Peer.Witness = false },
		"has no quorum":            func(_ *Site, n *Node) { n.Peer.Sound = false },
		"is paused":                func(s *Site, _ *Node) { s.State.Settings.Paused = true },
		"is no longer the primary": func(_ *Site, n *Node) { n.Known.Generation++ },
		"no standby is reachable":  func(s *Site, n *Node) { s.State.Waived, n.PeerAt = 1, 0 },
	} {
		s, _ := (&leaseWorld{now: modelNow}).sites()
		n := Node{
			Known:   leaseRecord,
			Lease:   modelNow,
			Heard:   modelNow,
			PeerAt:  modelNow,
			Contact: modelNow,
			Peer:    Note{Witness: true, Sound: true},
		}
		change(&s, &n)
		if got := Unprotected(&s, &n, modelNow); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("the reason is %q, want %q", got, want)
		}
	}
}
