package lineage

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// A node without a replica would otherwise name a message differently, and a bridge could take it for another.
func TestALineageReachesAnotherNodeWhole(t *testing.T) {
	plain := Lineage{Name: "v", Next: 7, Present: entry.Generation{Number: 2, Cluster: "b"}}
	plain.Previous = entry.Generation{Number: 1, Cluster: "a"}
	pulled, continued := plain, plain
	pulled.NextPulled, continued.Continued = 3, "\x00\x00\x00\x00\x00\xff\n\""
	for _, sent := range []Lineage{{}, plain, pulled, continued} {
		text, _ := sent.MarshalBinary()
		var got Lineage
		if err := got.UnmarshalBinary(text); err != nil || got != sent {
			t.Errorf("%+v arrives as %+v: %v", sent, got, err)
		}
	}
}
