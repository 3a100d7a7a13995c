package replication

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/internal/diskspace"
)

func TestLiveBodiesAreEvacuatedOnlyIfThatIsWorthTheCost(t *testing.T) {
	const mib, limit = 1 << 20, 128 << 20
	segment := func(live int64) usage { return usage{bytes: 64 * mib, references: 1, live: live * mib, entries: 1000} }
	fill := func(n int, live int64) []usage { return slices.Repeat([]usage{segment(live)}, n) }
	for _, x := range []struct {
		name     string
		segments []usage
		want     bool
	}{
		{"within what is allowed, nearly all dead", fill(2, 1), false},
		{"a message here and there", fill(3, 1), true},
		{"a long queue", fill(100, 60), false},
		{"a long queue of messages that are small beside what surrounds them", fill(100, 32), false},
		{"a queue that is being consumed: the oldest will be empty in a moment", append(fill(1, 1), fill(10, 60)...), false},
		{"what its consumers have left behind, and passed", append(fill(2, 1), fill(10, 60)...), true},
		{"much of it in use, but not most", fill(10, 20), true},
		{"a queue that stands before as much again that is dead", slices.Concat(fill(4, 60), fill(4, 0)), false},
		{"a queue that stands before much more that is dead", slices.Concat(fill(4, 60), fill(8, 0)), true},
		{"referred to from many queues: no more is live than there is", slices.Concat(fill(2, 600), fill(8, 0)), true},
		{"more entries than memory is to hold", append(fill(1, 60), usage{bytes: 900 * mib, live: 800 * mib, entries: entriesMax}), true},
	} {
		var extent int64
		for _, s := range x.segments {
			extent += s.bytes
		}
		if got := worthEvacuating(x.segments, extent, limit); got != x.want {
			t.Errorf("%s: moved out: %v, want %v", x.name, got, x.want)
		}
	}
}

func TestAFillingDiskPressesForTheDeadBytes(t *testing.T) {
	for name, x := range map[string]struct {
		free, dead, live int64
		want             bool
	}{
		"much room":                          {6000, 2000, 2000, false},
		"log retention would end soon":       {2500, 1000, 6500, true},
		"log retention has ended anyway":     {1500, 300, 8200, false},
		"the alarm would be raised soon":     {700, 400, 8900, true},
		"the disk is full of messages":       {490, 100, 9400, false},
		"the space below the alarm runs out": {300, 200, 9500, true},
	} {
		p := pressure{diskspace.Reading{Total: 10000, Free: x.free, Floor: 500}, 80}
		if got := p.presses(x.dead, x.live); got != x.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
