package source

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestOnlyAnOlderBackupThatLacksAGroupMustBeginAgain(t *testing.T) {
	logs, backup := map[uint64]Log{0: nil, 1: nil}, wire.BackupName("x")
	s := New(Options{Logs: logs})
	for _, name := range []string{backup, "standby"} {
		s.readers[name] = &Reader{Positions: map[uint64]wire.Position{0: {}, 1: {}}}
	}
	older := wire.ReadRequest{Reader: backup, Level: entry.LevelGuards - 1}
	if s.outgrown(older) {
		t.Error("a backup that has every group is ended")
	}
	logs[2] = nil
	if !s.outgrown(older) {
		t.Error("an older backup continues without the new group")
	}
	for _, q := range []wire.ReadRequest{{Reader: backup, Level: entry.LevelGuards}, {Reader: "standby"}} {
		if s.outgrown(q) {
			t.Errorf("%+v is ended", q)
		}
	}
}
