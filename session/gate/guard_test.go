package gate_test

import (
	"fmt"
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
		"time passes": func(r *rig) { r.pass(time.Minute) },
		"a policy would do so": func(r *rig) {
			r.policy("link-confirm", "sync", "link-on-loss", "degrade(1s)")
			r.pass(time.Minute)
		},
		"another standby has it": func(r *rig) {
			r.cover("other")
			r.pass(time.Second)
		},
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
	r.cover(standby)
	r.hear()
	r.publish()
	r.wantHeard("within the bound", core.EffectConfirmed)
	r.pass(time.Second)
	r.publish()
	r.wantHeard("at the bound")
}

// The test tries every change from one replication policy to another, as a user policy and as an
// operator policy.
func TestUnderAnOddGuardAPolicyAllowsLossOnlyOnceTheStandbyHasIt(t *testing.T) {
	policies := map[string][]any{
		"none":        nil,
		"sync":        {"link-confirm", "sync"},
		"async":       {"link-confirm", "async"},
		"bounded":     {"link-confirm", "bounded", "link-max-lag", "1s"},
		"bounded, 1h": {"link-confirm", "bounded", "link-max-lag", "60m"},
		"degrade":     {"link-on-loss", "degrade(1ms)"},
	}
	for from, old := range policies {
		for to, next := range policies {
			for _, operator := range []bool{false, true} {
				if from == "bounded, 1h" {
					continue // no confirm is held
				}
				name := fmt.Sprintf("from %s to %s, operator %v", from, to, operator)
				r := newRig(t, old...)
				r.guard(1)
				r.cover(standby)
				r.do(&entry.Qos{Ref: ref})
				r.pass(6 * time.Second) // beyond the limit of the old policy
				r.hear()
				r.publish()
				r.setPolicy(operator, next...)
				r.publish()
				r.pass(time.Second)
				r.wantHeard(name)
				r.cover(standby)
				r.wantHeard(name+", replicated", core.EffectConfirmed, core.EffectConfirmed)
				r.pass(100 * time.Millisecond)
				if lossy := r.data.Machine.Confirms()[0].Mode != core.ConfirmSync; lossy != (r.publishHeard() == 1) {
					t.Errorf("%s: the replicated policy is not in force", name)
				}
			}
		}
	}
}

func (r *rig) publishHeard() int {
	r.publish()
	return len(r.hear())
}

func TestUnderAnOddGuardDeletingAStricterPolicyReleasesNothing(t *testing.T) {
	r := newRig(t, "link-confirm", "async")
	r.setPolicy(true, "link-confirm", "sync")
	r.guard(1)
	r.cover(standby)
	r.hear()
	r.publish()
	r.apply(r.data.Control(&entry.PolicyDelete{Vhost: "/", Name: "p", Operator: true}))
	r.wantHeard("the standby lacks the deletion")
	r.guard(2)
	r.wantHeard("the witness knows", core.EffectConfirmed)
}

func TestUnderAnOddGuardARestartReleasesNothing(t *testing.T) {
	r := newRig(t)
	r.guard(1)
	r.cover(standby)
	at := r.data.Index
	r.policy("link-confirm", "async")
	r.start()
	r.gate.Covered(standby, 0, r.system.Index)
	r.gate.Covered(standby, dataGroup, at)
	r.hear()
	r.publish()
	r.wantHeard("the standby lacks the policy")
	r.cover(standby)
	r.wantHeard("the standby has it", core.EffectConfirmed)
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
		r.pass(time.Second)
		if r.state() != want {
			t.Errorf("with the policy %v, the gate is %d", policy, r.state())
		}
	}
}
