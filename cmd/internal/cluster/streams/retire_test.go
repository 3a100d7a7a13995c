package streams

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
)

func TestAReplicaIsRetiredOnlyIfItLacksEveryStreamMessageThatTheVotersLack(t *testing.T) {
	const voter, learner = 1, 2
	lost := []streamGap{{7, 10, 100}}
	for name, c := range map[string]struct {
		atVoter, atLearner []streamGap
		learnerErr         error
		retired            bool
	}{
		"the voter is complete":           {learnerErr: groups.ErrLater, retired: true},
		"both lack the same":              {atVoter: lost, atLearner: lost, retired: true},
		"the learner lacks more":          {atVoter: lost, atLearner: []streamGap{{7, 50, 200}, {7, 0, 50}}, retired: true},
		"the learner is complete":         {atVoter: lost},
		"the learner lacks only a part":   {atVoter: lost, atLearner: []streamGap{{7, 10, 20}, {7, 21, 100}}},
		"the learner lacks other streams": {atVoter: lost, atLearner: []streamGap{{8, 10, 100}}},
		"the learner is still copying":    {atVoter: lost, learnerErr: errors.New("1 messages of streams are still to be copied")},
		"the learner does not respond":    {atVoter: lost, learnerErr: groups.ErrLater},
	} {
		err := mayRetire([]uint64{voter}, learner, func(node uint64) ([]streamGap, error) {
			if node == voter {
				return c.atVoter, nil
			}
			return c.atLearner, c.learnerErr
		})
		if (err == nil) != c.retired {
			t.Errorf("%s: the check returns %v", name, err)
		}
	}
}

func TestAMajorityOfTheOtherVotersMustVouchForTheStreams(t *testing.T) {
	silent, copying := groups.ErrLater, errors.New("messages are still to be copied")
	for name, c := range map[string]struct {
		voters  []uint64
		errs    map[uint64]error
		retired bool
	}{
		"two of three respond":         {[]uint64{2, 3, 4}, map[uint64]error{4: silent}, true},
		"the third is still copying":   {[]uint64{2, 3, 4}, map[uint64]error{4: copying}, false},
		"one of two responds":          {[]uint64{2, 3}, map[uint64]error{3: silent}, false},
		"the node cannot vouch itself": {[]uint64{1, 2, 3}, map[uint64]error{3: silent}, false},
		"there is no other voter":      {[]uint64{1}, nil, false},
	} {
		if err := mayRetire(c.voters, 1, func(node uint64) ([]streamGap, error) { return nil, c.errs[node] }); (err == nil) != c.retired {
			t.Errorf("%s: the check returns %v", name, err)
		}
	}
}

func TestAReplicaIsKeptForMessagesThatAnotherHasGivenUp(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		f := NewFetcher(c.Nodes[0].Set, nil, c.Nodes[0].Log)
		NewFetcher(c.Nodes[1].Set, nil, c.Nodes[1].Log)
		stream := fill(c)
		other := c.Nodes[1].Replica(groupstest.Data)
		files := other.State.Files()
		groupstest.Must(t, files.Expect(stream, [][2]uint64{{0, 3}}))
		if _, err := f.serveComplete(other, nil); err == nil {
			t.Error("node 2 reports messages as lost that it has yet to copy")
		}
		files.Lost(files.Lacking()[0])
		if f.MayRetire(t.Context(), groupstest.Data, 1) == nil || f.MayRetire(t.Context(), 9, 1) == nil {
			t.Error("node 1 may retire from an unknown group, or with messages that node 2 has given up")
		}
		groupstest.Must(t, f.MayRetire(t.Context(), groupstest.Data, 2))
	})
}
