package streams

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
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
