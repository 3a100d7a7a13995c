package management

import (
	"errors"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

func TestCommonGapsAreTheOffsetsMissingOnEveryNode(t *testing.T) {
	a := []streamGap{{1, 7, 0, 100, false}, {1, 8, 0, 10, false}, {2, 7, 0, 10, false}}
	b := []streamGap{{1, 7, 50, 60, false}, {1, 7, 90, 200, false}, {2, 7, 10, 20, false}}
	for name, x := range map[string]struct{ all, want [][]streamGap }{
		"nobody answers":   {nil, nil},
		"one has all":      {[][]streamGap{a, {}, b}, nil},
		"one other":        {[][]streamGap{b}, [][]streamGap{b}},
		"some of it":       {[][]streamGap{a, b}, [][]streamGap{{{1, 7, 50, 60, false}, {1, 7, 90, 100, false}}}},
		"different things": {[][]streamGap{{{1, 8, 0, 10, false}}, b}, nil},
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
		"the voter has gaps in another group": {map[uint64][]streamGap{voter: {{2, 7, 0, 10, false}}}, false},
		"only the learner reports no gaps":    {map[uint64][]streamGap{voter: {{1, 7, 0, 10, false}}, learner: {}}, true},
		"no other voter responds":             {map[uint64][]streamGap{deleted: {}, learner: {}}, true},
		"the voter lacks its snapshot":        {map[uint64][]streamGap{voter: {{Group: 1, Unknown: true}}}, true},
	} {
		if got := dependsOn(group, deleted, c.gaps); got != c.depends {
			t.Errorf("%s: the group depends on the node: %v", name, got)
		}
	}
}

func TestANodeWithTheOnlyCopyOfAStreamIsNotDeleted(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		const deleted, withoutReplica = 2, 9
		gaps := []streamGap{{groupstest.Data, 7, 0, 10, false}}
		for _, n := range c.Nodes {
			streamGapsMethod.Serve(n.Peers(), withoutRequest(func() []streamGap { return gaps }))
		}
		c.Start()
		p := &Placement{groups: c.Nodes[0].Set}
		if p.mayHaveOnlyCopy(t.Context(), deleted) {
			t.Error("a group without streams needs the node")
		}
		arguments := groupstest.Table("x-queue-type", "stream")
		c.Nodes[0].Client("user").Apply(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "s", Durable: true, Arguments: arguments})
		if err := p.RemoveMember(t.Context(), "admin", deleted, false); !errors.As(err, new(api.Conflict)) {
			t.Errorf("while the other node lacks messages, the removal returns %v", err)
		}
		if p.mayHaveOnlyCopy(t.Context(), withoutReplica) {
			t.Error("the group needs a node that has no replica")
		}
		gaps = nil
		if p.mayHaveOnlyCopy(t.Context(), deleted) {
			t.Error("the group needs the node although the other one has all messages")
		}
	})
}
