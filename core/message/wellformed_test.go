package message

import (
	"math/rand/v2"
	"testing"
)

func TestPropertiesAreWellFormedWhereTheWalkFindsNoFault(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 3))
	for range 50_000 {
		b := AppendProperties(nil, &Properties{Set: Property(rng.Uint32()) &^ (propLast - 1), ContentType: "a/b", MessageID: "m",
			Headers: AppendTable(nil, Table{{Key: "k", Value: "v"}, {Key: "n", Value: int32(1)}}[:rng.IntN(3)])})
		b[rng.IntN(len(b))] ^= 1 << rng.IntN(12)
		b = b[:len(b)-rng.IntN(5)/4]
		if err := faultOf(b); wellFormed(b) != (err == nil) {
			t.Fatalf("%x: the walk says %v", b, err)
		}
	}
}
