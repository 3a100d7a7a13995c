package gate_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func (r *rig) guard(number uint64) {
	r.apply(r.data.Control(&entry.LinkGuard{Guard: entry.Guard{Number: number}, Reader: standby}))
}

func TestUnderAnOddGuardOnlyTheStandbyOrTheNextGuardReleasesAConfirm(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig){
		"time passes":            func(r *rig) { r.pass(time.Minute) },
		"a policy would do so":   func(r *rig) { r.policy("link-confirm", "sync", "link-on-loss", "degrade(1s)"); r.pass(time.Minute) },
		"another standby has it": func(r *rig) { r.cover("other"); r.pass(time.Second) },
	} {
		r := newRig(t)
		r.guard(1)
		r.hear()
		r.publish()
		meanwhile(r)
		r.wantHeard(name)
		r.cover(standby)
		r.wantHeard(name+", and the standby has it", core.EffectConfirmed)
		r.publish()
		r.guard(2)
		r.publish()
		r.wantHeard(name+", and the guard is even", core.EffectConfirmed, core.EffectConfirmed)
	}
}

func TestUnderAnOddGuardAnAsyncVhostConfirmsUntilItsLagIsTooLong(t *testing.T) {
	r := newRig(t, "link-confirm", "async", "link-max-lag", "1s")
	r.guard(1)
	r.hear()
	r.publish()
	r.wantHeard("within the bound", core.EffectConfirmed)
	r.pass(2 * time.Second)
	r.publish()
	r.wantHeard("beyond the bound")
}

func TestUnderAnOddGuardAConfirmOfADeletedVhostStaysHeld(t *testing.T) {
	r := newRig(t)
	r.guard(1)
	r.hear()
	r.publish()
	r.data.Control(&entry.VhostDelete{ID: "v1"})
	r.gate.Refresh(dataGroup)
	r.wantHeard("the standby has neither the message nor the deletion")
}

func TestWhenFailoverEndsOnlyAPolicyKeepsTheGateUp(t *testing.T) {
	for want, policy := range map[entry.GateState][]any{entry.GateOff: nil, entry.GateUp: {"link-confirm", "sync"}} {
		r := newRig(t, policy...)
		r.guard(1)
		r.apply(r.data.Control(&entry.LinkGuard{Guard: entry.Guard{Number: 2, Off: true}}))
		if r.pass(time.Second); r.state() != want {
			t.Errorf("with the policy %v, the gate is %d", policy, r.state())
		}
	}
}
