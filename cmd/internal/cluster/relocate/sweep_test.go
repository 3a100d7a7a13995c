package relocate

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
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

func TestTheSweepCorrectsEachKindOfLeftover(t *testing.T) {
	const done, copying, cancelled = api.VhostMoveDone, api.VhostMoveCopying, api.VhostMoveCancelled
	for name, c := range map[string]struct {
		step string
		x    placedCopy
		want entry.CopyPhase
	}{
		"the old copy":                      {done, copyIn(1, 5, entry.CopyRetired), entry.CopyDiscarded},
		"a discarded copy":                  {done, copyIn(1, 5, entry.CopyDiscarded), entry.CopyDiscarded},
		"the serving copy":                  {done, copyIn(2, 9, entry.CopyServing), entry.CopyServing},
		"its number in another group":       {done, copyIn(3, 9, entry.CopyServing), entry.CopyRetired},
		"an unrecorded copy that served":    {done, copyIn(3, 10, entry.CopyServing), entry.CopyRetired},
		"an unrecorded attempt":             {done, copyIn(3, 10, entry.CopyArrived), entry.CopyDiscarded},
		"a cancelled attempt":               {cancelled, copyIn(2, 9, entry.CopyRetired), entry.CopyDiscarded},
		"the running attempt":               {copying, copyIn(2, 9, entry.CopyArriving), entry.CopyArriving},
		"an earlier attempt":                {copying, copyIn(2, 8, entry.CopyArriving), entry.CopyDiscarded},
		"an origin that another has paused": {api.VhostMoveSwitching, copyIn(1, 5, entry.CopyPaused), entry.CopyServing},
	} {
		v := movedVhost(c.step)
		home := []placedCopy{copyIn(v.Group, v.serving(), entry.CopyServing)}
		if phase, needed := v.correction(c.x, home); needed != (c.want != c.x.Phase) || (needed && phase != c.want) {
			t.Errorf("%s: the correction is %v, %v", name, phase, needed)
		}
		v.Deleted = true
		if phase, needed := v.correction(c.x, nil); !needed || phase != entry.CopyDiscarded {
			t.Errorf("%s outlasts its vhost", name)
		}
		v.ID = ""
		if _, needed := v.correction(c.x, home); needed {
			t.Errorf("%s is changed although the registry does not know its vhost", name)
		}
	}
}

// A standby waits for the copy that a discard names, so the sweep must name the serving one.
func TestTheSweepsDiscardNamesTheReplacingCopy(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		n := c.Nodes[0]
		var steps []entry.CopyStep
		n.Applying = func(command []byte) {
			if cmd, _, _ := entry.Next(command); cmd.Kind() == entry.KindCopyStep {
				steps = append(steps, *cmd.(*entry.CopyStep))
			}
		}
		c.Start()
		s := New(Options{Groups: n.Set, Logger: n.Log})
		home, _ := groupstest.Home(groupstest.Vhost)
		corrects := func(number uint64, from, to entry.CopyPhase, move uint64) {
			t.Helper()
			key := entry.CopyKey{ID: home.ID, Copy: number}
			c.Apply(groupstest.Data, &entry.CopyStep{CopyKey: key, Move: 7, Phase: from, Name: groupstest.Vhost})
			n.View(groupstest.Data, func(*core.View) { steps = nil }) // the machine's lock guards steps
			err := s.tidy(t.Context(), home.ID, n.Data())
			groupstest.Settle()
			n.View(groupstest.Data, func(*core.View) {
				want := entry.CopyStep{CopyKey: key, Move: move, Phase: to}
				if err != errLeftover || len(steps) != 1 || steps[0] != want {
					t.Errorf("the sweep returns %v, and proposes %+v, want %+v", err, steps, want)
				}
			})
		}
		corrects(0, entry.CopyPaused, entry.CopyServing, 7)
		corrects(7, entry.CopyArriving, entry.CopyDiscarded, 0)
		c.Apply(groups.System, &entry.VhostBury{ID: home.ID})
		corrects(0, entry.CopyPaused, entry.CopyDiscarded, 7)
	})
}
