package replication

import (
	"testing"
	"time"
)

func TestAStallIsReportedOnceAndOnlyWithoutProgress(t *testing.T) {
	for name, c := range map[string]struct {
		ticksPerEntry int
		hasWork       bool
		changes       int
	}{
		"idle":         {1000, false, 0},
		"busy":         {1, true, 0},
		"4 s an entry": {40, true, 0},
		"6 s an entry": {60, true, 1},
		"stuck":        {1000, true, 1},
	} {
		var s stall
		changes, was := 0, false
		sample := func(steps uint64, hasWork bool) {
			if is := s.tick(steps, hasWork, 100*time.Millisecond); is != was {
				changes, was = changes+1, is
				s.entry.Store(uint64(changes % 2))
			}
		}
		for tick := range 600 {
			sample(uint64(tick/c.ticksPerEntry), c.hasWork)
		}
		if changes != c.changes {
			t.Errorf("%s: the verdict changed %d times, want %d", name, changes, c.changes)
		}
		for range 30 {
			sample(0, false)
		}
		if was {
			t.Errorf("%s: still stalled after 3 s without work", name)
		}
	}
}
