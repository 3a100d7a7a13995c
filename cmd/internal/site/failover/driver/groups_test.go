package driver

import (
	"testing"

	"github.com/understudy-mq/understudy/replication"
)

func TestASiteIsCompleteWhileItsVotersOutnumberAbsentAndJoiningNodes(t *testing.T) {
	const down = 9
	group := func(voters []uint64, learners ...uint64) replication.Status {
		return replication.Status{Voters: voters, Learners: learners}
	}
	three := []uint64{1, 2, 3}
	for name, c := range map[string]struct {
		groups []replication.Status
		want   bool
	}{
		"a proxy, even if it is down":    {[]replication.Status{group(three, down), group(three), group(three)}, true},
		"a move":                         {[]replication.Status{group(three, 4), group(three, 4), group(three)}, true},
		"a learner of every group":       {[]replication.Status{group(three, 4), group(three, 4), group(three, 4)}, true},
		"one voter, and two that join":   {[]replication.Status{group([]uint64{1}, 2, 3), group([]uint64{1}, 2, 3)}, false},
		"two voters, and one that joins": {[]replication.Status{group([]uint64{1, 2}, down), group([]uint64{1, 2}, down)}, true},
		"a data group without a quorum":  {[]replication.Status{group(three, down), group([]uint64{1, down})}, false},
		"a voter of a data group, down":  {[]replication.Status{group(three, down), group(three), group([]uint64{1, 2, down})}, true},
	} {
		if got := complete(c.groups, func(id uint64) bool { return id != down }); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestASiteIsCutOffOnlyIfItLacksSeveralVotersOfOneGroup(t *testing.T) {
	present := func(id uint64) bool { return id < 7 }
	for _, c := range []struct {
		voters []uint64
		want   bool
	}{
		{[]uint64{7}, false},
		{[]uint64{1, 7}, false},
		{[]uint64{1, 2, 7}, false},
		{[]uint64{1, 7, 8}, true},
		{[]uint64{1, 2, 7, 8}, true},
		{[]uint64{1, 2, 3, 7, 8}, false},
	} {
		if got := cutOff([]replication.Status{{Voters: []uint64{1, 2, 3}}, {Voters: c.voters}}, present); got != c.want {
			t.Errorf("voters %v: %v", c.voters, got)
		}
	}
}
