package source

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/switchid"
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

func TestAnOlderStandbyReadsNoFenceOfAnotherStandby(t *testing.T) {
	id := Identity{Cluster: "primary", Switch: switchid.New("chosen")}
	s := New(Options{Identity: func() Identity { return id }, Logger: slog.New(slog.DiscardHandler)})
	for request, refused := range map[string]bool{
		`{"reader":"x","standby":"other","level":6}`:  true,
		`{"reader":"x","standby":"other","level":7}`:  false,
		`{"reader":"x","standby":"chosen","level":6}`: false,
		`{"reader":"backup-x","level":6}`:             false,
	} {
		w := httptest.NewRecorder()
		s.read(w, httptest.NewRequest("POST", wire.PathRead, strings.NewReader(request)))
		if strings.Contains(w.Body.String(), "another standby") != refused {
			t.Errorf("%s: %s", request, w.Body)
		}
	}
}
