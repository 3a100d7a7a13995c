package relocate

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func placed(number, group uint64, phase entry.CopyPhase) placedCopy {
	return placedCopy{core.CopyInfo{CopyKey: entry.CopyKey{Copy: number}, Phase: phase}, group}
}

// movedTwice returns a vhost whose copy 0 in group 1 became copy 5 in group 2, and then copy 9.
func movedTwice(to ...uint64) *vhost {
	v := &vhost{record: record{Step: api.VhostMoveDone, From: 2, To: to, Origin: 5, Number: 9}}
	v.RegisteredVhost = core.RegisteredVhost{ID: "v", Group: to[0], Fragments: v.fragments()}
	return v
}

func TestOnlyACopyThatWillStayReplacesAnOldOne(t *testing.T) {
	for name, c := range map[string]struct {
		v      *vhost
		number uint64
		copies []placedCopy
		want   bool
	}{
		"the new copy":   {movedTwice(3), 9, []placedCopy{placed(9, 3, entry.CopyArrived)}, true},
		"incomplete":     {movedTwice(3), 9, []placedCopy{placed(5, 2, entry.CopyRetired), placed(9, 3, entry.CopyArriving)}, false},
		"an earlier one": {movedTwice(1), 5, []placedCopy{placed(5, 2, entry.CopyRetired)}, true},
		"abandoned":      {movedTwice(3), 5, []placedCopy{placed(7, 3, entry.CopyArrived)}, false},
		"not registered": {movedTwice(3), 11, []placedCopy{placed(9, 3, entry.CopyRetired), placed(11, 1, entry.CopyServing)}, false},
		"one fragment":   {movedTwice(3, 4), 9, []placedCopy{placed(9, 3, entry.CopyServing)}, false},
		"both fragments": {movedTwice(3, 4), 9, []placedCopy{placed(9, 3, entry.CopyServing), placed(9, 4, entry.CopyArrived)}, true},
	} {
		if got := c.v.isReplaced(c.number, c.copies); got != c.want {
			t.Errorf("%s: the old copy counts as replaced: %v", name, got)
		}
	}
}

func TestTheBestWholeCopyServesInPlaceOfAMissingOne(t *testing.T) {
	for name, c := range map[string]struct {
		v      *vhost
		copies []placedCopy
		want   int // the index of the surviving copy, or -1
	}{
		"the origin":           {movedTwice(3), []placedCopy{placed(7, 4, entry.CopyRetired), placed(5, 2, entry.CopyRetired)}, 1},
		"an older copy":        {movedTwice(3), []placedCopy{placed(0, 1, entry.CopyRetired), placed(5, 2, entry.CopyArriving)}, 0},
		"one that has clients": {movedTwice(1), []placedCopy{placed(0, 1, entry.CopyServing), placed(5, 2, entry.CopyRetired)}, 0},
		"no fragment":          {movedTwice(3, 4), []placedCopy{placed(9, 3, entry.CopyServing)}, -1},
		"no incomplete copy":   {movedTwice(3), []placedCopy{placed(9, 3, entry.CopyArriving)}, -1},
	} {
		if c.v.groupsWithoutCopy(c.copies) == nil {
			t.Errorf("%s: no copy counts as missing", name)
		}
		if best, _ := c.v.survivor(c.copies); slices.Index(c.copies, best) != c.want {
			t.Errorf("%s: the surviving copy is %+v", name, best)
		}
	}
}

// Release 0.4.0 created a moved vhost anew, and empty, if its new copy was missing.
func TestTheSweepKeepsACopyThatAnEmptyVhostHasReplaced(t *testing.T) {
	v := &vhost{core.RegisteredVhost{ID: "v", Group: 2}, record{Step: api.VhostMoveFailed, From: 2, To: []uint64{2}, Number: 5}}
	copies := []placedCopy{placed(0, 1, entry.CopyRetired), placed(0, 2, entry.CopyServing)}
	if phase, needed := v.correction(copies[0], copies); needed {
		t.Errorf("the old copy goes to phase %d", phase)
	}
}

func TestFragmentsServeOnlyIfTheVhostCannotReturnToItsOldCopy(t *testing.T) {
	const number = 5
	v := vhost{
		RegisteredVhost: core.RegisteredVhost{ID: "v", Group: 2, Fragments: entry.FragmentsIn(2, 3)},
		record:          record{Step: api.VhostMoveDone, From: 1, To: []uint64{2, 3}, Number: number},
	}
	old := []core.CopyInfo{{Phase: entry.CopyRetired}}
	serving := []core.CopyInfo{{CopyKey: entry.CopyKey{Copy: number}, Phase: entry.CopyServing}}
	arriving := []core.CopyInfo{{CopyKey: entry.CopyKey{Copy: number}, Phase: entry.CopyArriving}}
	for name, c := range map[string]struct {
		answers map[uint64][]core.CopyInfo
		serves  bool
	}{
		"all fragments are complete":               {map[uint64][]core.CopyInfo{1: old, 2: serving, 3: serving}, true},
		"only the old group is silent":             {map[uint64][]core.CopyInfo{2: serving, 3: serving}, true},
		"a fragment is incomplete":                 {map[uint64][]core.CopyInfo{1: old, 2: serving, 3: arriving}, false},
		"a fragment is silent beside the old copy": {map[uint64][]core.CopyInfo{1: old, 2: serving}, false},
		"a fragment and the old group are silent":  {map[uint64][]core.CopyInfo{2: serving}, false},
		"a fragment is silent after the cleanup":   {map[uint64][]core.CopyInfo{1: nil, 2: serving}, true},
	} {
		if err := v.mayReturnToOrigin(c.answers); (err == nil) != c.serves {
			t.Errorf("%s: the result is %v", name, err)
		}
	}
}
