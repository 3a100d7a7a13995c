package rejoin

import (
	"errors"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/replication"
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

func TestTheExportOfAReplicaWithLostEntriesCountsTowardNoQuorum(t *testing.T) {
	statuses := []replication.Status{{Group: 1, Voters: []uint64{1, 2, 3}}, {Group: 2, Voters: []uint64{1, 2, 3}}}
	statuses[1].Durability.Amnesia = true
	if got := quorumsOf(1, statuses); len(got) != 1 || got[1] != 2 {
		t.Errorf("the node counts toward the quorums %v", got)
	}
}

func TestTheFirstNodeIsNotAskedToFoundAFinalClusterAgain(t *testing.T) {
	p := progress{Plan: &plan{Standby: "new", First: 1}, Started: true, Final: true}
	got := p.due([]answer{{reply: reply{Node: 1}, address: "first"}, {reply: reply{Node: 3}, address: "late"}})
	if !slices.Equal(got, []string{"late"}) {
		t.Errorf("the plan goes to %v", got)
	}
}
