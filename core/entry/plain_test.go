package entry

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
)

// The fast path must decode even damaged bytes exactly like the general coder, or replicas could
// diverge.
func TestTheFastPublishDecoderAgreesWithTheGeneralOne(t *testing.T) {
	rng, plain := rand.New(rand.NewPCG(1, 2)), 0
	number := func() uint64 { return rng.Uint64() >> rng.IntN(65) }
	for range 50_000 {
		x := Publish{
			Ref:       Ref{Session: number(), Epoch: number(), Channel: uint16(number())},
			Mandatory: rng.IntN(2) == 0,
			Record:    make([]byte, rng.IntN(200)),
		}
		b := append(AppendPublishHead(nil, &x, len(x.Record)), x.Record...)
		if !bytes.Equal(b, Append(nil, &x)) {
			t.Fatalf("%+v is written as %x", x, b)
		}
		b[rng.IntN(min(len(b), 30))] ^= 1 << rng.IntN(9)
		got := Publish{First: true}
		want := Publish{}
		c := coder{buf: b[1:]}
		want.code(&c)
		if rest, ok := got.decodePlain(b); ok {
			plain++
			if c.err != nil || !reflect.DeepEqual(got, want) || len(rest) != len(c.buf) {
				t.Fatalf("%x is read as %+v, and by the coder as %+v, %v", b, got, want, c.err)
			}
		}
	}
	if plain < 25_000 {
		t.Errorf("only %d were plain", plain)
	}
}
