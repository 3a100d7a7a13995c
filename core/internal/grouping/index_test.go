package grouping

import (
	"maps"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// The rules of delivery have their model in package core.

func TestNumbersBehaveAsASortedSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s numbers
		want := map[uint64]bool{}
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			first, stride := rapid.IntRange(1000, 2000).Draw(t, "first"), rapid.SampledFrom([]int{1, 3, -1}).Draw(t, "stride")
			adds := rapid.Bool().Draw(t, "adds")
			for i := range rapid.SampledFrom([]int{1, 10, 700}).Draw(t, "count") {
				switch number := uint64(first + i*stride); {
				case adds && !want[number]:
					s.add(number)
					want[number] = true
				case !adds && want[number]:
					s.remove(number)
					delete(want, number)
				}
			}
			sorted := slices.Sorted(maps.Keys(want))
			if got := slices.Concat(s.blocks...); !slices.Equal(got, sorted) || s.n != len(sorted) || (s.n > 0 && s.first() != sorted[0]) {
				t.Fatalf("the set has the %d numbers %v, want %v", s.n, got, sorted)
			}
		}
	})
}

func TestListingsHaveTheLargestAndTheLongestBlockedGroups(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x, number := New(1, new(uint64)), uint64(0)
		sizes := rapid.SliceOfN(rapid.IntRange(0, 30), 1, 40).Draw(t, "sizes")
		var blocked []uint64
		for key, size := range sizes {
			for range size {
				number++
				x.Add(uint64(key), number)
			}
			if key%3 == 1 {
				x.Deliver(uint64(key), Holder{Consumer: 1}, int64(key))
			}
			if key%3 == 1 && size > 0 {
				blocked = append(blocked, uint64(key))
			}
		}
		largest := slices.DeleteFunc(slices.Sorted(slices.Values(sizes[1:])), func(size int) bool { return size == 0 })
		slices.Reverse(largest)
		hasSize := func(g Info, size int) bool { return g.Waiting == size && sizes[g.Key] == size }
		if got := x.Largest(5); !slices.EqualFunc(got, largest[:min(5, len(largest))], hasSize) {
			t.Fatalf("the largest groups are %v, want the sizes %v", got, largest)
		}
		hasKey := func(g Info, key uint64) bool { return g.Key == key && g.Since == int64(key) }
		if got := x.Blocked(5); !slices.EqualFunc(got, blocked[:min(5, len(blocked))], hasKey) {
			t.Fatalf("the blocked groups are %v, want %v", got, blocked)
		}
	})
}

func heapBytes() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// pass delivers and settles the next message.
func pass(x *Index) {
	to := Holder{Consumer: 1}
	key, number, _ := x.Next(to)
	x.Deliver(key, to, 0)
	x.Remove(key, number)
	x.Settle(key, 0)
}

func TestEmptyGroupsTakeNoMemory(t *testing.T) {
	const groups = 100_000
	before := heapBytes()
	x := New(1, new(uint64))
	for key := uint64(1); key <= groups; key++ {
		x.Add(key, key)
	}
	full := heapBytes() - before
	for key := uint64(1); key < groups; key++ {
		x.Deliver(key, Holder{Consumer: 1}, 0)
		x.Remove(key, key)
	}
	for key := uint64(1); key < groups; key++ {
		x.Settle(key, 0)
	}
	if left := heapBytes() - before; full > 250*groups || left > groups || x.Len() != 1 {
		t.Errorf("%d groups take %d bytes, and the last one takes %d", groups, full, left)
	}
}

func TestGroupsThatComeAndGoAllocateNothing(t *testing.T) {
	x, number := New(1, new(uint64)), uint64(0)
	if n := testing.AllocsPerRun(1000, func() {
		number++
		x.Add(number, number)
		pass(x)
	}); n != 0 {
		t.Errorf("a message takes %v allocations", n)
	}
}
