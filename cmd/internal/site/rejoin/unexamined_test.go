package rejoin

import (
	"errors"
	"slices"
	"testing"
)

func TestAGroupIsExaminedOnlyOnceAQuorumOfItsVotersHasExportedIt(t *testing.T) {
	node := func(id uint64, examined map[uint64]int) answer {
		return answer{reply: reply{Node: id, FormerGroups: 5, Examined: examined}}
	}
	silent := node(3, map[uint64]int{4: 1})
	silent.err = errors.New("no answer")
	got := unexamined([]answer{
		node(1, map[uint64]int{1: 2, 2: 2, 3: 1}),
		node(1, map[uint64]int{1: 2, 2: 2, 3: 1}), // at a second address
		node(2, map[uint64]int{1: 2}),
		silent,
	})
	if !slices.Equal(got, []uint64{2, 4, 5}) {
		t.Errorf("the unexamined groups are %v", got)
	}
}
