package codec

import (
	"math/rand/v2"
	"testing"

	"github.com/understudy-mq/understudy/core/internal/ready"
)

func TestReferencesWithNumbersOfEveryLengthAreReadAsTheyWereWritten(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	refs, w := make([]ready.Ref, 10_000), Coder{Encoding: true}
	for i := range refs {
		if number := rng.Uint64() >> rng.IntN(65); number != 0 {
			refs[i] = ready.Ref{
				Number: number,
				Loc:    rng.Uint64() >> rng.IntN(65),
				Size:   rng.Uint32() >> rng.IntN(33),
				Flags:  rng.Uint32() >> rng.IntN(33),
			}
		}
		w.Ref(&refs[i])
	}
	r := Coder{Buf: w.Buf}
	for _, want := range refs {
		var got ready.Ref
		r.Ref(&got)
		if got != want {
			t.Fatalf("%+v is read as %+v", want, got)
		}
	}
}
