package relocate

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// copyIn returns the copy with a number in a group.
func copyIn(group, number uint64, phase entry.CopyPhase) placedCopy {
	return placedCopy{core.CopyInfo{CopyKey: entry.CopyKey{Copy: number}, Phase: phase}, group}
}

// movedVhost returns a vhost whose last move replaces copy 5 in group 1 by copy 9 in group 2.
func movedVhost(step string) *vhost {
	v := &vhost{core.RegisteredVhost{ID: "v", Group: 1}, record{Step: step, From: 1, To: []uint64{2}, Origin: 5, Number: 9}}
	if v.committed() {
		v.Group = 2
	}
	return v
}

func TestOnlyACompleteAndCommittedCopyReplacesAnOldOne(t *testing.T) {
	for name, c := range map[string]struct {
		wanted   uint64
		found    placedCopy
		replaces bool
	}{
		"the new copy":                    {9, copyIn(2, 9, entry.CopyArrived), true},
		"a later copy":                    {5, copyIn(2, 9, entry.CopyServing), true},
		"an incomplete copy":              {9, copyIn(2, 9, entry.CopyArriving), false},
		"a copy in another group":         {9, copyIn(3, 9, entry.CopyServing), false},
		"the registry lacks the move":     {10, copyIn(2, 9, entry.CopyServing), false},
		"the origin of the next move":     {5, copyIn(1, 5, entry.CopyArrived), true},
		"that origin, incomplete":         {5, copyIn(1, 5, entry.CopyArriving), false},
		"its number in another group":     {5, copyIn(3, 5, entry.CopyArrived), false},
		"an attempt in the same group":    {5, copyIn(1, 6, entry.CopyArrived), false},
		"an attempt in the new group":     {5, copyIn(2, 6, entry.CopyArrived), false},
		"an earlier copy that has served": {3, copyIn(3, 3, entry.CopyRetired), true},
		"a copy that is too old":          {4, copyIn(3, 3, entry.CopyServing), false},
	} {
		if movedVhost(api.VhostMoveDone).isReplaced(c.wanted, []placedCopy{c.found}) != c.replaces {
			t.Errorf("%s: the opposite holds", name)
		}
	}
}

func TestOnlyTheDiscardOfAReplacedCopyHasToWait(t *testing.T) {
	step := func(move uint64, phase entry.CopyPhase) []byte {
		return entry.Append(nil, &entry.CopyStep{CopyKey: entry.CopyKey{ID: "v", Copy: 5}, Move: move, Phase: phase})
	}
	discard := step(9, entry.CopyDiscarded)
	of := func(commands ...[]byte) []byte {
		return coretest.Entry(1, entry.Batch{Commands: slices.Concat(commands...)})
	}
	for name, c := range map[string]struct {
		data  []byte
		waits int
	}{
		"among other commands": {of(entry.Append(nil, &entry.Tick{}), discard, discard), 2},
		"an abandoned attempt": {of(step(5, entry.CopyDiscarded)), 0},
		"another phase":        {of(step(9, entry.CopyRetired)), 0},
		"a batch of clients":   {coretest.Entry(1, entry.Batch{Node: 1, Incarnation: 1, Seq: 1, Commands: discard}), 0},
		"a truncated command":  {of(discard[:2]), 0},
		"a replayed entry":     {entry.AppendReplay(nil, &entry.Replay{Inner: of(discard)}), 0},
		"an unreadable entry":  {[]byte{0xff}, 0},
		"an entry of Raft":     {nil, 0},
	} {
		if got := DiscardsIn(c.data).steps; len(got) != c.waits {
			t.Errorf("%s: %d commands wait, want %d", name, len(got), c.waits)
		}
	}
}

func TestAStandbyDiscardsACopyOnlyIfItKnowsTheVhostToBeReplacedOrDeleted(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		n := c.Nodes[0]
		c.Start()
		c.Apply(groups.System, &entry.VhostPut{ID: "deleted", Name: "deleted", Groups: 1})
		c.Apply(groups.System, &entry.VhostBury{ID: "deleted"})
		check := func(id string, move uint64, stamp int64) error {
			return Discards{[]*entry.CopyStep{{CopyKey: entry.CopyKey{ID: id}, Move: move}}, stamp}.Check(t.Context(), n.Set)
		}
		if check("deleted", 9, 0) == nil {
			t.Error("a cluster that is no standby replays a discard")
		}
		c.MakeStandby(groups.System)
		_, now := n.System().State.Link()
		home, _ := groupstest.Home(groupstest.Vhost)
		for _, x := range []struct {
			id      string
			move    uint64
			stamp   int64
			replays bool
		}{
			{"deleted", 9, now, true}, {"unknown", 9, now - 1, true}, {"unknown", 9, now, false},
			{home.ID, 0, now, true}, {home.ID, 9, 0, false},
		} {
			if err := check(x.id, x.move, x.stamp); (err == nil) != x.replays {
				t.Errorf("%+v: the check returns %v", x, err)
			}
		}
	})
}
