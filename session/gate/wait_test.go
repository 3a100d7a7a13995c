package gate_test

import (
	"testing"
	"time"
)

func TestALongWaitForAStandbyCountsBeforeItEnds(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.cover(standby)
	r.gate.TakeWait()
	r.publish()
	for _, step := range []struct {
		pass   time.Duration
		counts bool
	}{{500 * time.Millisecond, false}, {700 * time.Millisecond, true}, {5 * time.Second, false}} { // at last, the standby is absent
		r.pass(step.pass)
		if wait, counts := r.gate.TakeWait(); counts != step.counts || (counts && wait < time.Second) {
			t.Errorf("after %v more, the wait is %v and counts: %v", step.pass, wait, counts)
		}
	}
}
