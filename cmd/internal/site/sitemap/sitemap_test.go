package sitemap

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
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

// The reports are one round old, as they are at a running node.
func TestCrowdedNodesReachABalanceWithoutOvershooting(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		counts := make([]int, 2+random.IntN(5))
		for i := range counts {
			counts[i] = random.IntN(2) * random.IntN(1+random.IntN(3000))
		}
		initial, reported := slices.Clone(counts), slices.Clone(counts)
		gained := make([]bool, len(counts))
		for range 100 {
			reports := []report{{}} // a member that is not fit
			for i, count := range reported {
				reports = append(reports, report{Own: wire.ClientAddresses{Plain: []string{strconv.Itoa(i)}}, Clients: &count})
			}
			reported = slices.Clone(counts)
			for from, open := range reported {
				for _, target := range relief(open, slices.Clone(reports), 100) {
					to, _ := strconv.Atoi(target.Plain[0])
					if gained[from] {
						t.Fatalf("from %v, node %d has first got connections, and then given some away", initial, from)
					}
					gained[to] = true
					counts[from]--
					counts[to]++
				}
			}
		}
		if countMin, countMax := slices.Min(counts), slices.Max(counts); countMax >= 2*countMin && countMax >= countMin+crowdGap {
			t.Fatalf("%v has become %v", initial, counts)
		}
	}
}
