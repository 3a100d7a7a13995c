package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestOnlyACurrentCommandForThisClusterChangesWhoServes(t *testing.T) {
	generation := func(n uint64) entry.Generation { return entry.Generation{Number: n, Cluster: "new"} }
	commands := map[string]entry.Command{
		"fence":           &entry.LinkFence{Cluster: "own", Switch: "s"},
		"second-fence":    &entry.LinkFence{Cluster: "own", Switch: "t"},
		"foreign-fence":   &entry.LinkFence{Cluster: "other", Switch: "s"},
		"lift":            &entry.LinkFenceCancel{Cluster: "own", Switch: "s"},
		"nameless-lift":   &entry.LinkFenceCancel{Cluster: "own"},
		"foreign-lift":    &entry.LinkFenceCancel{Cluster: "other", Switch: "s"},
		"lose-to-1":       &entry.LinkFenced{Cluster: "own", Generation: generation(1)},
		"lose-to-3":       &entry.LinkFenced{Cluster: "own", Generation: generation(3)},
		"foreign-loss":    &entry.LinkFenced{Cluster: "other", Generation: generation(1)},
		"accept":          &entry.LinkAccept{Cluster: "own", Switch: "s"},
		"cancel":          &entry.LinkCancel{Cluster: "own", Switch: "s"},
		"other-cancel":    &entry.LinkCancel{Cluster: "own", Switch: "t"},
		"switch":          &entry.LinkPromote{Cluster: "own", Switch: "s", Generation: generation(2)},
		"promote":         &entry.LinkPromote{Cluster: "own", Generation: generation(2)},
		"foreign-promote": &entry.LinkPromote{Cluster: "other", Generation: generation(2)},
	}
	type state struct {
		role   core.Role
		fenced bool
		by     uint64
	}
	standby, promoted := state{role: core.RoleStandby}, state{role: core.RolePromoted}
	for words, want := range map[string]state{
		"fence":                      {fenced: true},
		"foreign-fence foreign-loss": {},
		"fence second-fence lift":    {},
		"second-fence lift":          {fenced: true},
		"fence foreign-lift":         {fenced: true},
		"lift fence":                 {},
		"lose-to-1 nameless-lift":    {fenced: true, by: 1},
		"lose-to-3 lose-to-1":        {fenced: true, by: 3},
		"promote":                    {},
		"attach foreign-promote":     standby,
		"attach cancel switch":       standby,
		"attach cancel promote":      promoted,
		"attach other-cancel switch": promoted,
		"attach accept switch":       promoted,
		"attach lose-to-3 promote":   promoted,
		"attach promote lose-to-1":   promoted,
		"attach promote lose-to-3":   {core.RolePromoted, true, 3},
	} {
		x := &tenant{t: t, m: core.New(0), effects: map[core.EffectKind]int{}}
		x.apply(entry.Batch{}, []entry.Command{&entry.ClusterInit{ID: "own"}})
		commands["attach"] = &entry.LinkAttach{Cluster: "own", Source: "primary", Fingerprint: x.m.Fingerprint()}
		for word := range strings.FieldsSeq(words) {
			x.apply(entry.Batch{}, []entry.Command{commands[word]})
		}
		if l := x.m.Link(); (state{l.Role, l.Fence.Holds(), l.Fence.By.Number}) != want {
			t.Errorf("%s: the group has %+v, want %+v", words, l, want)
		}
	}
}

func TestOnlyItsOwnMoveAdvancesACopyAndAnIncompleteCopyNeverServes(t *testing.T) {
	d := started(t)
	for i, c := range []struct {
		number, move uint64
		phase, want  entry.CopyPhase
	}{
		{0, 7, entry.CopyArrived, entry.CopyServing},
		{0, 7, entry.CopyPaused, entry.CopyPaused},
		{0, 7, entry.CopyDraining, entry.CopyPaused},
		{0, 6, entry.CopyRetired, entry.CopyPaused},
		{0, 6, entry.CopyServing, entry.CopyPaused},
		{0, 7, entry.CopyRetired, entry.CopyRetired},
		{0, 7, entry.CopyServing, entry.CopyServing},
		{7, 7, entry.CopyServing, entry.CopyDiscarded}, // there is no such copy
		{7, 7, entry.CopyArriving, entry.CopyArriving},
		{7, 7, entry.CopyServing, entry.CopyArriving},
		{7, 0, entry.CopyDiscarded, entry.CopyDiscarded},
	} {
		d.Control(&entry.CopyStep{CopyKey: entry.CopyKey{ID: "v1", Copy: c.number}, Move: c.move, Phase: c.phase, Name: "/"})
		got := entry.CopyDiscarded
		for _, x := range d.Machine.Copies("v1") {
			if x.Copy == c.number {
				got = x.Phase
			}
		}
		if got != c.want {
			t.Fatalf("step %d, %+v, leads to the phase %d", i, c, got)
		}
	}
}
