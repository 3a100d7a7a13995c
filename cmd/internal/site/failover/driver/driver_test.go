package driver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/task"
)

func TestOnlyAnAnswerOfTheQuorumsProvesASiteAndItsLeader(t *testing.T) {
	check(t, facts.Table{
		"leader:":                   "led proven then proven",
		"leader: deposed":           "proven then proven",
		"leader: cancelled":         "then",
		"follower:":                 "proven then proven",
		"leader standby:":           "led then proven",
		"leader standby: cancelled": "then",
	}, func(r *rig) string {
		r.do(r.prove)
		s := r.refresh()
		r.do(r.proveStandby)
		r.proof.term++
		later := r.refresh()
		return facts.Result(facts.If(s.Led != 0, "led"), facts.If(s.Proven != 0, "proven"),
			"then", facts.If(later.Led != 0, "led in another term"), facts.If(later.Proven != 0, "proven"))
	})
}

func TestTheSiteIsReadFromAllGroups(t *testing.T) {
	check(t, facts.Table{
		"guarded=1:": "leads guards 0 1 generation 0",
		"follower:":  "guards 0 0 generation 0",
		"standby:":   "standby leads guards 0 0 generation 0",
		"promoted:":  "leads guards 0 0 generation 1",
	}, func(r *rig) string {
		s := r.refresh()
		result := facts.Result(facts.If(s.Standby, "standby"), facts.If(s.Term != 0, "leads"),
			facts.If(s.Diverged, "diverged"), facts.If(s.Fenced, "fenced"), "guards")
		for _, g := range s.Guards {
			result = facts.Result(result, g.Number)
		}
		return facts.Result(result, "generation", s.Generation)
	})
}

func TestTheLagIsTheAgeOfAnEntryThatTheStandbyLacks(t *testing.T) {
	check(t, facts.Table{
		"":                           "0s",
		"on peer=0s wait=1s lacks=0": "0s",
		"on peer=0s wait=1s lacks=1": "1s",
		"standby: on":                "0s",
	}, func(r *rig) string {
		r.do(r.observe)
		time.Sleep(time.Second)
		r.do(r.observe)
		return r.site.Lag.String()
	})
}

func TestAChangeIsAcknowledgedOnlyWhenTheAwaitedStandbyHasIt(t *testing.T) {
	const waits = "context deadline exceeded"
	check(t, facts.Table{
		"cancelled":         "",
		"on":                "",
		"on cancelled":      "context canceled",
		"guarded: lacks=0":  "",
		"guarded: lacks=1":  waits,
		"guarded: unopened": waits,
		"guarded=1:":        waits,
	}, func(r *rig) string {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second/10)
		defer cancel()
		return facts.Result(r.AwaitStandby(ctx))
	})
	check(t, facts.Table{"": "waits under guard 1", "guarded=0:": "waits under guard 0 1"}, func(r *rig) string {
		result := "waits under guard"
		for number := range uint64(3) { // as another replica of the data group has applied it
			ctx, cancel := context.WithTimeout(r.ctx, time.Second/10)
			err := r.awaitGroup(ctx, groupstest.Data, groupProgress{Applied: 1, Guard: entry.Guard{Number: number}})
			result = facts.Result(result, facts.If(err != nil, number))
			cancel()
		}
		return result
	})
}

func TestThePoliciesSayWhatAFailoverMayLose(t *testing.T) {
	check(t, facts.Table{
		"link-confirm=sync":        "lossless [] 0s 4s",
		"link-confirm=async":       "[/] 4s 4s",
		"link-on-loss=degrade(9s)": "lossless [] 9s 9s",
	}, func(r *rig) string {
		r.do(r.readPolicies)
		if names := vhostsOf(r.o.Groups, groupstest.Data); len(names) != 1 || vhostsOf(r.o.Groups, 2) != nil {
			return "the vhost is not in its group"
		}
		return facts.Result(facts.If(r.Lossless(), "lossless"), r.policies.lossy, r.policies.onLoss, r.refresh().OnLoss)
	})
	if got := shorter(shorter(time.Second, 0), time.Minute); got != time.Second {
		t.Errorf("the shortest time is %v", got)
	}
}

func TestTasksPollWhileALeaseMayDependOnThem(t *testing.T) {
	check(t, facts.Table{"on": "ran often", "": "seldom", "no-witness": ""}, func(r *rig) string {
		ran := false
		next := r.task("test", stepInterval, whileOn(func(context.Context, *failover.Site) { ran = true })).Step(r.ctx)
		return facts.Result(facts.If(ran, "ran"), facts.If(errors.Is(next, task.After(stepInterval)), "often"),
			facts.If(errors.Is(next, task.After(idleInterval)), "seldom"))
	})
}
