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
