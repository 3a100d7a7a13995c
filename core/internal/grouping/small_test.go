package grouping

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// walk uses an Index at random, and notes all its answers.
type walk struct {
	*Index
	keys, stored map[uint64]uint64 // the key and the turn of each waiting message
	flying       [][2]uint64       // keys and numbers
	answers      []string
}

var walker = Holder{Consumer: 1}

func (w *walk) store(x Turn) {
	w.stored[x.Former] = 0
	w.stored[x.Message] = x.Turn
	w.answers = append(w.answers, fmt.Sprint(x, w.Len(), w.HasFree(), w.Info(w.keys[x.Message])))
}

func (w *walk) enter(key, number uint64) {
	w.keys[number] = key
	w.store(w.Add(key, number))
}

func (w *walk) take(number uint64) {
	if key, waits := w.keys[number]; waits {
		w.store(w.Remove(key, number))
		delete(w.keys, number)
	}
}

func (w *walk) restart() {
	w.Index = &Index{limit: w.limit, turns: w.turns, objects: w.objects}
	for _, x := range w.flying {
		w.Deliver(x[0], walker, 0)
	}
	for _, number := range slices.Sorted(maps.Keys(w.keys)) {
		w.Load(w.keys[number], number, w.stored[number])
	}
	w.Loaded()
}

func (w *walk) step(random *rand.Rand, serial uint64) {
	key, number, some := w.Next(walker)
	switch choice := random.IntN(100); {
	case choice < 40:
		w.enter(random.Uint64N(1+random.Uint64N(100))*0x9e3779b97f4a7c15, serial)
	case choice < 60 && some:
		w.store(w.Deliver(key, walker, 0))
		w.take(number)
		w.flying = append(w.flying, [2]uint64{key, number})
	case choice < 80 && len(w.flying) > 0:
		x := w.flying[0]
		w.flying = w.flying[1:]
		w.store(w.Settle(x[0], 0))
		if choice%3 == 0 {
			w.enter(x[0], x[1])
			w.store(w.Drain(x[0]))
		}
	case choice < 99:
		w.take(random.Uint64N(serial))
	default:
		w.restart()
	}
}

func TestPackedGroupsBehaveAsObjects(t *testing.T) {
	for seed := range uint64(8) {
		run := func(objects int) *walk {
			w := &walk{Index: New(1+int(seed%2), new(uint64)), keys: map[uint64]uint64{}, stored: map[uint64]uint64{}}
			w.objects = objects
			random := rand.New(rand.NewPCG(seed, 0))
			for serial := range uint64(2000) {
				w.step(random, serial+1)
			}
			return w
		}
		got, want := run(int(seed)*3), run(groupObjects)
		if !slices.Equal(got.answers, want.answers) || got.small.byKey.Len() == 0 || len(got.Largest(200)) != len(want.Largest(200)) {
			t.Errorf("seed %d: the answers differ, with %d packed groups", seed, got.small.byKey.Len())
		}
	}
}
