package scrub

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestTheCheckTakesAHundredthOfTheTimeAndTwoMiBASecond(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		for _, each := range []time.Duration{0, time.Microsecond, time.Millisecond, 20 * time.Millisecond} {
			const reads, size = 1000, 16 << 10
			began := time.Now()
			p := pacer{ctx: t.Context(), total: new(atomic.Uint64), woke: began}
			for range reads {
				time.Sleep(each)
				_ = p.pace(size)
			}
			_ = p.rest()
			if took := time.Since(began); took < 100*reads*each || reads*size/took.Seconds() > 2<<20 {
				t.Errorf("%d reads of %v each took %v", reads, each, took)
			}
		}
	})
}

func TestANodeSetsItsDataAsideOnlyIfNoOtherNeedsIt(t *testing.T) {
	unusable := condition{Damaged: true, Unusable: true}
	for _, c := range []struct {
		voters [][]uint64
		others map[uint64]condition
		may    bool
	}{
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {}}, true},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: unusable}, true},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: unusable, 3: {}}, false},
		{[][]uint64{{3, 4}}, map[uint64]condition{3: unusable, 4: unusable}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {Damaged: true}}, false},
		{[][]uint64{{1, 3}}, map[uint64]condition{1: {}, 3: {Incomplete: true}}, false},
		{[][]uint64{{1, 3}, {}}, map[uint64]condition{1: {}, 3: {}}, false},
	} {
		e := Evidence{self: 2, answers: c.others}
		for id, other := range c.others {
			other.Groups = map[uint64]groupCondition{0: {HasLog: !other.Incomplete}}
			e.answers[id] = other
		}
		e.answers[2] = condition{Groups: map[uint64]groupCondition{}}
		var err error
		for group, others := range c.voters {
			e.answers[2].Groups[uint64(group)] = groupCondition{Voters: append(others, 2)}
			if err == nil {
				err = e.Allows(Replica, uint64(group))
			}
		}
		if (err == nil) != c.may {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// Node 2 cannot start. Each letter is a voter's answer: see answerOf.
func TestAStartingNodeGivesUpOnlyWhatNoMajorityWithoutTheAnswersCouldHave(t *testing.T) {
	for voters, want := range map[string]string{
		"--": "", "i-": "end replica empty", "i--": "", "i-i": "end replica empty", "i-a": "", "i-d": "end", "g-g": "end",
		"g-i": "end replica empty", "u-i": "end replica empty", "u-b": "end", "b-b": "end replica", "i-i-": "end replica empty",
		"i-i--": "", "i-iai": "end replica empty", "o-i": "", "e--": "end replica", "l--": "",
	} {
		e := Evidence{self: 2, answers: map[uint64]condition{}}
		for i, letter := range voters {
			if letter != '-' {
				e.answers[uint64(i+1)] = answerOf(letter, []uint64{1, 2, 3, 4, 5}[:len(voters)])
			}
		}
		got := facts.If(e.Allows(LogEnd, 1) == nil, "end") + facts.If(e.Allows(Replica, 1) == nil, " replica") +
			facts.If(e.AllowsEmptying(1, 5) == nil, " empty")
		if got != want {
			t.Errorf("%s allows %q, want %q", voters, got, want)
		}
	}
}

// answerOf returns the answer of a node that is intact, in amnesia, damaged, unusable, behind, or has gaps. Or it has
// outgoing voters, the group is elsewhere, or has node 2 as a learner.
func answerOf(letter rune, voters []uint64) condition {
	g := groupCondition{Voters: voters, HasLog: letter != 'a', Gaps: letter == 'g', Commit: 6}
	switch letter {
	case 'b':
		g.Commit = 5
	case 'o':
		g.Outgoing = []uint64{1, 2, 4}
	case 'e':
		g = groupCondition{Voters: []uint64{3}}
	case 'l':
		g = groupCondition{Voters: []uint64{3}, Learners: []uint64{2}}
	}
	return condition{Damaged: letter == 'd' || letter == 'u', Unusable: letter == 'u', Groups: map[uint64]groupCondition{1: g}}
}
