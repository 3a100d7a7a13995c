package driver

import (
	"context"
	"encoding/json"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/task"
)

// playStandby takes part in the test of the witness, and acknowledges the settings if it stores them.
func (r *rig) playStandby(scratch *key, stores bool) (stop func()) {
	standby := &Driver{o: r.o, witness: &witness.Witness{Scratch: scratch}}
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for task.Sleep(ctx, 70*time.Millisecond) {
			standby.race = r.getRace()
			standby.joinRace(ctx, &failover.Site{Standby: true})
			e := envelope{Note: failover.Note{Cluster: "b", Leads: true}, Race: standby.race}
			if stores {
				e.Settings = r.State().Settings
			}
			note, _ := json.Marshal(e)
			r.Beat("b", note)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func TestEnablingFailoverTakesNoRecordFromAnotherPair(t *testing.T) {
	const foreign = "error: ...its record names cluster..."
	check(t, facts.Table{
		"":                                 "wrote(1 cluster) on",
		"active overtaken":                 "wrote(6 cluster) on",
		"on active sighted":                "on",
		"was-on active":                    "wrote(6 cluster) on",
		"on paused active":                 "wrote(6 cluster) on",
		"on after=9s active":               "on",
		"on polled active":                 "wrote(6 cluster) on",
		"on active pair=q":                 "wrote(6 cluster) on",
		"on active sighted seq=2":          "wrote(6 cluster) on",
		"on active=b":                      "on " + foreign,
		"on active=b generation=1 sighted": "on error: ...the standby has taken over",
		"garbage":                          "error: ...the key does not hold a record...",
		"read-only":                        "error: ...cannot be used: down",
		"down":                             "error: ...cannot be used: down",
		"no-witness":                       "error: this node has no witness...",
		"promoted: on active":              "wrote(6 cluster) on",
		"promoted: active=primary":         "wrote(6 cluster) on",
		"promoted: on active=b":            "wrote(6 cluster) on",
		"promoted: active=b":               foreign,
	}, func(r *rig) string {
		defer r.playStandby(&r.scratch, true)()
		err := r.Enable(r.ctx, 0)
		if held, _, _ := get(r.ctx, &r.key); r.written() != "" && r.State().Seen != held {
			return "the cluster has not stored its new record"
		}
		return r.outcome(err)
	})
	check(t, facts.Table{"on after=9s active": "wrote(6 cluster) on"}, func(r *rig) string {
		defer r.playStandby(&r.scratch, true)()
		return r.outcome(r.Enable(r.ctx, 5*time.Second))
	})
}

func TestEnablingFailoverNeedsTheStandby(t *testing.T) {
	check(t, facts.Table{
		"peer=3s": "error: no standby takes part...",
		"peer=2s": "error: ...the test did not finish at both sites...",
	}, func(r *rig) string {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second/4)
		defer cancel()
		return r.outcome(r.Enable(ctx, 0))
	})
	check(t, facts.Table{"": "error: ...at the standby: the two sites do not reach the same key..."}, func(r *rig) string {
		defer r.playStandby(&key{}, true)()
		return r.outcome(r.Enable(r.ctx, 0))
	})
	check(t, facts.Table{"": "wrote(1 cluster) on error: ...the standby has not confirmed that..."}, func(r *rig) string {
		defer r.playStandby(&r.scratch, false)()
		return r.outcome(r.Enable(r.ctx, 0))
	})
}

func TestAStandbyJoinsEachTestOfTheWitnessOnce(t *testing.T) {
	check(t, facts.Table{
		"race=x":                     "",
		"standby:":                   "",
		"standby: race=x down":       "r down",
		"standby: race=x no-witness": "this node has no witness...",
	}, func(r *rig) string {
		r.do(r.joinRace)
		r.do(r.joinRace)
		return facts.Result(r.scratch.requests, r.race.Error)
	})
}

func TestDisablingFailoverSucceedsOnlyOnceNoStandbyCanTakeOver(t *testing.T) {
	check(t, facts.Table{
		"":                                 "revision 0",
		"on":                               "revision 2",
		"on restored automatic no-witness": "revision 2 restored automatic",
		"guarded: on":                      "revision 2 error: failover stays on...",
		"guarded: on force":                "revision 2 waived error: failover stays on...", // no task removes the guard here
	}, func(r *rig) string {
		err := r.Disable(r.ctx, r.force)
		return facts.Result("revision", r.State().Settings.Revision, r.outcome(err))
	})
}

func TestAPauseSucceedsOnlyOnceNoStandbyCanTakeOver(t *testing.T) {
	for _, length := range []time.Duration{0, time.Hour} {
		check(t, facts.Table{
			"guarded:":           "error: automatic failover is not enabled...",
			"guarded: on":        "on paused error: the pause begins when... then on",
			"guarded: on waived": "on paused waived then on waived",
		}, func(r *rig) string {
			paused := r.outcome(r.Pause(r.ctx, length))
			if set := r.State().Settings; set.Paused && (set.PausedUntil == 0) != (length == 0) {
				return facts.Result("a pause of", length, "ends at", set.PausedUntil)
			}
			return facts.Result(paused, "then", r.outcome(r.Resume(r.ctx)))
		})
	}
}

func TestAChangeOfTheStateIsRepeatedIfAnotherComesFirst(t *testing.T) {
	check(t, facts.Table{"": "on claims", "leader: cancelled": "...error: the system group has no quorum..."}, func(r *rig) string {
		return r.outcome(r.update(r.ctx, func(_ *failover.Site, st *failover.State) {
			r.given("on")
			st.Claims = true
		}))
	})
}
