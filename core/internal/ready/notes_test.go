package ready

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestNotesBehaveAsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &Pool{}
		l := &Notes{}
		want := map[uint64]Note{}
		rows := map[uint32][]Note{}
		next := uint64(0)
		for range rapid.SampledFrom([]int{0, 0, (unpackedNoteChunks + 2) * ChunkNotes}).Draw(t, "backlog") {
			next++
			want[next] = Note{Number: next, Body: next % 7}
			l.Add(p, want[next])
		}
		checkpoint := func() {
			l.Changes(func(id uint32, notes []Note) { rows[id] = slices.Clone(notes) }, func(id uint32) { delete(rows, id) })
		}
		remove := func(number uint64) {
			got, ok := l.Remove(p, number)
			if x, there := want[number]; ok != there || got != x {
				t.Fatalf("removed %v %v at %d, want %v %v", got, ok, number, x, there)
			}
			delete(want, number)
		}
		for step := rapid.IntRange(1, 40).Draw(t, "steps"); step > 0; step-- {
			n := rapid.SampledFrom([]int{1, 2, 10, 100, 600}).Draw(t, "n")
			base := rapid.SampledFrom([]uint64{0, High}).Draw(t, "range")
			switch rapid.IntRange(0, 6).Draw(t, "op") {
			case 0, 1:
				for ; n > 0; n-- {
					next += rapid.Uint64Range(1, 3).Draw(t, "gap")
					x := Note{Number: base + next, Expires: int64(next) * 2, Body: next * 3}
					if n%4 == 2 {
						x.Group = next * 5
					}
					l.Add(p, x)
					want[x.Number] = x
				}
			case 2:
				for _, number := range slices.Sorted(maps.Keys(want))[:min(n, len(want))] {
					remove(number)
				}
			case 3:
				for ; n > 0; n-- {
					remove(base + rapid.Uint64Range(0, next+1).Draw(t, "number"))
				}
			case 6:
				for i, number := range slices.Sorted(maps.Keys(want)) {
					if i%(n+1) != 0 { // this leaves sparse chunks
						remove(number)
						continue
					}
					x := want[number]
					if old := l.SetTurn(number, next); old != x {
						t.Fatalf("the note was %v, want %v", old, x)
					}
					x.Turn = next
					want[number] = x
				}
			case 4:
				checkpoint()
			case 5:
				checkpoint()
				l = &Notes{}
				for _, id := range slices.Sorted(maps.Keys(rows)) {
					l.Load(p, id, rows[id])
				}
			}
			for number := base; number <= base+next+1; number += 1 + next/50 {
				x, ok := l.Get(number)
				if y, there := want[number]; ok != there || x != y {
					t.Fatalf("note of %d is %v %v, want %v %v", number, x, ok, y, there)
				}
			}
			var all []uint64
			l.Each(func(x Note) { all = append(all, x.Number) })
			if !slices.Equal(all, slices.Sorted(maps.Keys(want))) || l.Len() != len(want) {
				t.Fatalf("%d notes %v, want %d", l.Len(), all, len(want))
			}
		}
	})
}

func TestNotesOfASteadyQueueAllocateNothing(t *testing.T) {
	p := &Pool{}
	l := &Notes{}
	number := uint64(0)
	round := func() {
		for range 3 * ChunkNotes {
			number++
			l.Add(p, Note{Number: number})
		}
		for n := number - uint64(l.Len()) + 1; l.Len() > 2; n++ {
			l.Remove(p, n)
		}
	}
	for range 5 {
		round()
	}
	if n := testing.AllocsPerRun(50, round); n != 0 {
		t.Errorf("%.1f allocations per %d notes, want none", n, 3*ChunkNotes)
	}
}

// One message in a thousand belongs to a blocked group. The others leave after a backlog, or at once.
func TestMessagesThatStayBehindShareTheirChunks(t *testing.T) {
	const messages, staying = 200_000, 200
	for _, backlog := range []uint64{0, 5000} {
		p, list, notes := &Pool{}, &List{}, &Notes{}
		for number := uint64(1); number <= messages+backlog; number++ {
			if number <= messages {
				list.Push(p, Ref{Number: number})
				notes.Add(p, Note{Number: number})
			}
			if old := number - backlog; number > backlog && old%(messages/staying) != 1 {
				list.Take(p, old)
				notes.Remove(p, old)
			}
		}
		if chunks := len(list.chunks) - list.head + len(notes.chunks); list.Len() != staying || notes.Len() != staying || chunks > 12 {
			t.Errorf("after a backlog of %d, %d messages and %d notes take %d chunks", backlog, list.Len(), notes.Len(), chunks)
		}
	}
}
