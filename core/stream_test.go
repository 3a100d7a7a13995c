package core

import (
	"strings"
	"testing"
)

func TestAReadersLagCountsOnlyExistingMessages(t *testing.T) {
	s := &streamState{streamRow: streamRow{Next: 100, segment: segment{First: 80}}, closed: []*closedSegment{
		{segmentRow: segmentRow{Next: 50, segment: segment{First: 10}}},
		{segmentRow: segmentRow{Next: 70, segment: segment{First: 50}}},
	}}
	for offset, want := range map[uint64]uint64{0: 80, 10: 80, 60: 30, 75: 20, 90: 10, 100: 0, 200: 0} {
		if got := s.from(offset); got != want {
			t.Errorf("from %d on there are %d, want %d", offset, got, want)
		}
	}
}

func TestAStreamsMessagesHaveOneHistoryWithAndWithoutAJump(t *testing.T) {
	m := populated(t)
	jumping, continuing := new(streamState), new(streamState)
	var offsets [][2]uint64
	for number, cluster := range []string{"b", "c", "d"} {
		offsets = append(offsets, [2]uint64{jumping.Next, continuing.Next})
		jumping.Next += 1 + gapWide
		continuing.Next++
		continuing.continueStream(&m.context)
		a := Lineage{Next: jumping.Next}
		a.Present.Number = uint64(number + 1)
		a.Present.Cluster = cluster
		a.Previous.Cluster = "before-" + cluster
		b := a
		b.Next = continuing.Next
		b.Continued = continuing.Continued
		for _, pair := range append(offsets, [2]uint64{a.Next, b.Next}) {
			want, got := a.Origin(pair[0]), b.Origin(pair[1])
			if strings.Split(want, " ")[1] != strings.Split(got, " ")[1] {
				t.Errorf("%q, but after jumps %q", got, want)
			}
		}
	}
}
