package relocate

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A promotion or a restore may combine any record of a move with any phase of its two copies.
func TestTheSweepNeverGivesUpTheOnlyCompleteCopy(t *testing.T) {
	const number = 5
	for _, step := range []string{
		"", api.VhostMoveCopying, api.VhostMovePausing, api.VhostMoveSwitching,
		api.VhostMoveCleaning, api.VhostMoveDone, api.VhostMoveCancelled,
	} {
		v := vhost{RegisteredVhost: core.RegisteredVhost{ID: "v", Group: 1}}
		if step != "" {
			v.record = record{Step: step, From: 1, To: []uint64{2}, Number: number}
		}
		if v.committed() {
			v.Group = 2
		}
		for _, origin := range []entry.CopyPhase{
			entry.CopyServing, entry.CopyDraining, entry.CopyPaused, entry.CopyRetired, entry.CopyDiscarded,
		} {
			for _, target := range []entry.CopyPhase{entry.CopyArriving, entry.CopyArrived, entry.CopyServing, entry.CopyDiscarded} {
				copies := []placedCopy{
					{core.CopyInfo{Phase: origin}, 1},
					{core.CopyInfo{CopyKey: entry.CopyKey{Copy: number}, Phase: target}, 2},
				}
				for i := range copies {
					if copies[i].Phase != entry.CopyServing {
						copies[i].Move = number
					}
				}
				checkCorrections(t, &v, copies)
			}
		}
	}
}

func checkCorrections(t *testing.T, v *vhost, copies []placedCopy) {
	t.Helper()
	homeIsComplete := complete(copies[v.Group-1].CopyInfo)
	for _, x := range copies {
		after := x.Phase
		if phase, needed := v.correction(x, copies); needed && complete(x.CopyInfo) {
			after = phase
		}
		unrecorded := v.Step == "" && x.Phase == entry.CopyServing
		switch {
		case after != x.Phase && (v.advancing() || !homeIsComplete || (unrecorded && after == entry.CopyDiscarded)):
			t.Errorf("at the step %q, the copy in group %d of %+v goes to phase %d", v.Step, x.group, copies, after)
		case !v.advancing() && homeIsComplete && (after == entry.CopyServing) != (x.group == v.Group):
			t.Errorf("at the step %q, the copy in group %d of %+v is left in phase %d", v.Step, x.group, copies, after)
		}
	}
}
