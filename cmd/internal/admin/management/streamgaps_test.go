package management

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/replication"
)

func TestCommonGapsAreTheOffsetsMissingOnEveryNode(t *testing.T) {
	a := []streamGap{{1, 7, 0, 100}, {1, 8, 0, 10}, {2, 7, 0, 10}}
	b := []streamGap{{1, 7, 50, 60}, {1, 7, 90, 200}, {2, 7, 10, 20}}
	for name, x := range map[string]struct{ all, want [][]streamGap }{
		"nobody answers":   {nil, nil},
		"one has all":      {[][]streamGap{a, {}, b}, nil},
		"one other":        {[][]streamGap{b}, [][]streamGap{b}},
		"some of it":       {[][]streamGap{a, b}, [][]streamGap{{{1, 7, 50, 60}, {1, 7, 90, 100}}}},
		"different things": {[][]streamGap{{{1, 8, 0, 10}}, b}, nil},
	} {
		if got := common(x.all); !slices.Equal(got, slices.Concat(x.want...)) {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}

func TestOnlyVotersVouchForTheStreamsOfADeletedNode(t *testing.T) {
	const deleted, voter, learner = 1, 2, 3
	group := replication.Status{Group: 1, Voters: []uint64{deleted, voter}, Learners: []uint64{learner}}
	for name, c := range map[string]struct {
		gaps    map[uint64][]streamGap
		depends bool
	}{
		"the voter is complete":               {map[uint64][]streamGap{voter: {}}, false},
		"the voter has gaps in another group": {map[uint64][]streamGap{voter: {{2, 7, 0, 10}}}, false},
		"only the learner reports no gaps":    {map[uint64][]streamGap{voter: {{1, 7, 0, 10}}, learner: {}}, true},
		"no other voter responds":             {map[uint64][]streamGap{deleted: {}, learner: {}}, true},
	} {
		if got := dependsOn(group, deleted, c.gaps); got != c.depends {
			t.Errorf("%s: the group depends on the node: %v", name, got)
		}
	}
}
