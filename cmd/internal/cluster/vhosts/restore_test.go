package vhosts

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A promoted standby may have either end of a restore's beginning without the other.
func TestAnIncompleteRestoreIsRegisteredButNeverCreatedEmpty(t *testing.T) {
	for _, only := range []Step{
		{0, &entry.RestorePut{VhostPut: entry.VhostPut{ID: "id", Name: "again", Group: 1}}},
		{1, &entry.RestorePart{VhostCreate: entry.VhostCreate{ID: "id", Name: "again"}}},
	} {
		w := newWorld(t)
		w.apply(Step{only.Group, &entry.LevelRaise{Level: uint8(feature.VhostRestore)}})
		w.apply(only)
		w.settle()
		if v, _ := w.machines[0].RegisteredVhost("again"); !v.Restored || w.machines[1].RestoreProgress("id").Done {
			t.Errorf("after %T the vhost is %+v, and its group has %+v", only.Command, v, w.machines[1].HeldVhosts())
		}
		w.apply(Step{0, &entry.VhostBury{ID: "id"}})
		w.settle()
		if left := w.machines[1].HeldVhosts(); len(left) > 0 {
			t.Errorf("after %T and a deletion the group has %+v", only.Command, left)
		}
	}
}

// A node may fail, and a promoted standby may end, between the system group's part of a replacement and the data group's.
func TestAnInterruptedReplacementIsFinishedOrKeepsTheRestoredVhost(t *testing.T) {
	const end = "\x08\x00" // the last item of a restore
	for want, steps := range map[string][]Step{
		"1 {new shop }":               {{0, &entry.RestoreReplace{ID: "new", Replaced: "old"}}},
		"1 {new next } 1 {old shop }": {{1, &entry.VhostDelete{ID: "old"}}, {1, &entry.VhostCreate{ID: "new", Name: "shop"}}},
	} {
		w := newWorld(t)
		for _, s := range []Step{
			{0, &entry.LevelRaise{Level: uint8(feature.RestoreInPlace)}}, {1, &entry.LevelRaise{Level: uint8(feature.RestoreInPlace)}},
			{0, &entry.VhostPut{ID: "old", Name: "shop", Group: 1}}, {1, &entry.VhostCreate{ID: "old", Name: "shop"}},
			{0, &entry.RestorePut{VhostPut: entry.VhostPut{ID: "new", Name: "next", Group: 1}}},
			{1, &entry.RestorePart{VhostCreate: entry.VhostCreate{ID: "new", Name: "next"}, Items: []byte(end)}},
		} {
			w.apply(s)
		}
		for _, s := range steps {
			w.apply(s)
		}
		for range 10 {
			w.apply(Step{1, &entry.Tick{}}) // frees a deleted vhost
		}
		w.settle()
		if got := w.agreed(want); got != want {
			t.Errorf("the group has %s, want %s", got, want)
		}
	}
}
