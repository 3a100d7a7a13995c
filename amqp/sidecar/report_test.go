package sidecar

import (
	"io"
	"testing"
	"time"
)

func TestAFailoverIsHiddenOnlyIfAConnectionResumedAndNoneWasLost(t *testing.T) {
	for _, c := range []struct {
		resumedAt string
		lost      bool
		hidden    uint64
	}{{"b", false, 1}, {"b", true, 0}, {"", false, 0}} {
		withSidecar(t, Options{URLs: []string{"a"}}, func(r *rig) {
			r.report.interrupt("a", io.EOF, time.Now())
			if c.lost {
				r.report.lose("a reason", "/")
			}
			r.report.endInterruption(c.resumedAt)
			if got := r.Stats().Failovers; got != c.hidden {
				r.t.Errorf("%+v: %d hidden failovers", c, got)
			}
		})
	}
}
