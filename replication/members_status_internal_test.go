package replication

import (
	"slices"
	"testing"
)

func TestTheStatusShowsANewMemberBeforeItsRequestIsAnswered(t *testing.T) {
	g, _ := bare(1)
	g.members = firstMembership(map[uint64]string{1: "a", 9: "z"})
	add := request{verb: verbAdd, node: 9, address: "z"}
	answers := 0
	answer := func(err error, _ bool) {
		answers++
		if err != nil || !slices.Contains(g.status.Voters, 9) {
			t.Errorf("answer %d is %v, with the voters %v", answers, err, g.status.Voters)
		}
		g.status = Status{}
	}
	g.waiters = []*waiter{{request: add, answer: answer}}
	g.checkWaiters()
	g.change(add, answer) // a repeated request
	if answers != 2 {
		t.Errorf("2 requests got %d answers", answers)
	}
}
