package gate_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func (r *rig) wantHas(what string, basis uint64, want bool) {
	r.t.Helper()
	if waits, has := r.gate.StandbyHas(dataGroup, basis); !waits || has != want {
		r.t.Errorf("%s: waits is %v and has is %v, want true and %v", what, waits, has, want)
	}
}

func TestAnEarlyAnswerNeedsAStandbyThatHasItsBasis(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	if waits, _ := r.gate.StandbyHas(dataGroup, 0); waits {
		t.Error("the group waits before it has a standby")
	}
	r.cover(standby)
	r.pass(100 * time.Millisecond)
	r.wantHas("the standby lacks the gate's change", 0, false)
	r.cover(standby)
	old := r.data.Index
	r.publish()
	r.wantHas("an old basis", old, true)
	r.wantHas("a new basis", r.data.Index, false)

	r.system.Control(&entry.Tick{})
	r.wantHas("the standby lacks an entry of the system group", old, false)
	r.cover(standby)
	r.wantHas("the standby has everything", r.data.Index, true)

	r.pass(4 * time.Second)
	r.wantHas("the standby is silent", old, false)
	r.cover(standby)
	r.wantHas("the standby is back", old, true)
}

func TestHeldBarriersDelayNoDrainAndDoNotPileUp(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.hear()
	const barriers = 2000
	for number := range uint64(barriers) {
		r.do(&entry.Barrier{Ref: ref, Number: number + 1})
	}
	r.wantHeard("barriers")
	r.do(&entry.Drain{Ref: ref})
	r.wantHeard("a drain", core.EffectReply)
	r.cover(standby)
	if n := len(r.told); n == barriers || r.told[n-1].Request != barriers {
		t.Errorf("%d barriers have passed, and the last is %d", n, r.told[n-1].Request)
	}
}
