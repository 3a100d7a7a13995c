package sitemap

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/link/wire"
)

func TestReplicatedIsTheNewestPositionOfTheSlowestStandby(t *testing.T) {
	for name, c := range map[string]struct {
		known []Positions // by the members that answer, out of three
		want  uint64
	}{
		"no majority":      {[]Positions{nil}, 0},
		"no standby":       {[]Positions{nil, nil}, math.MaxUint64},
		"known to one":     {[]Positions{nil, {"a": {1: 7}}}, 7},
		"two standbys":     {[]Positions{{"a": {1: 5}, "b": {1: 9}}, {"a": {1: 7}}}, 7},
		"an unknown group": {[]Positions{nil, {"a": {2: 7}}}, 0},
	} {
		reports := map[uint64]report{}
		for i, positions := range c.known {
			reports[uint64(i)] = report{Standbys: positions}
		}
		var s Service
		s.positions.Store(mergePositions(reports, 3))
		if got := s.Replicated(1); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestTheAddressesOfOtherSitesAreCheckedAndLimited(t *testing.T) {
	var s Service
	list := []string{"", "a", strings.Repeat("a", 300) + ":1"}
	for i := range 100 {
		list = append(list, fmt.Sprint("b:", i))
		s.Heard(fmt.Sprint(i), wire.ClientAddresses{Plain: list})
	}
	if got := s.heard().Plain; len(s.sites) != keptSites || len(got) != addressesPerSite || got[0] != "b:0" {
		t.Errorf("%d sites with %q", len(s.sites), got)
	}
}
