package replication

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestTheEvictionOfARetentionIsLogged(t *testing.T) {
	var log strings.Builder
	r := newHoldsRig(t)
	r.logger = slog.New(slog.NewTextHandler(&log, nil))
	for i := range holdsMax + 1 {
		r.clock = r.clock.Add(time.Second)
		r.note(fmt.Sprint("standby-", i), 0, 1, 1)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `retained log: 16" subject=standby-0`) {
		t.Errorf("the log has %q, want one warning that names the limit and standby-0", got)
	}
}

func TestAnExpiredRetentionIsEvictedWithoutAReport(t *testing.T) {
	var log strings.Builder
	r := newHoldsRig(t)
	r.logger = slog.New(slog.NewTextHandler(&log, nil))
	r.note("gone", 0, 1, 1)
	r.pass(r.silent + time.Second)
	for i := range holdsMax {
		r.note(fmt.Sprint("standby-", i), 0, 1, 1)
	}
	if r.list["gone"] != nil || log.Len() > 0 {
		t.Errorf("the lapsed hold is %v, and the log has %q", r.list["gone"], log.String())
	}
}
