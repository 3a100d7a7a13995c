package core

import "testing"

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
