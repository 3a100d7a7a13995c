package timerheap

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestTimersComeInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := Heap[int]{}
		all := make([]*Timer[int], 30)
		for i := range all {
			all[i] = &Timer[int]{ID: uint64(i)}
		}
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			h.Set(all[rapid.IntRange(0, len(all)-1).Draw(t, "which")], rapid.Int64Range(0, 9).Draw(t, "at"))
			var want []*Timer[int]
			for _, x := range all {
				if x.At != 0 {
					want = append(want, x)
				}
			}
			if h.Len() != len(want) {
				t.Fatalf("%d timers, want %d", h.Len(), len(want))
			}
			if len(want) == 0 {
				continue
			}
			first := slices.MinFunc(want, func(a, b *Timer[int]) int {
				if a.Before(b) {
					return -1
				}
				return 1
			})
			if h.Earliest() != first {
				t.Fatalf("first is %d at %d, want %d at %d", h.Earliest().ID, h.Earliest().At, first.ID, first.At)
			}
		}
	})
}
