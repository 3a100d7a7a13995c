package driver

import (
	"errors"
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestARecordIsWrittenOnlyOverItsPredecessor(t *testing.T) {
	const overtaken = "the state of failover has changed meanwhile"
	check(t, facts.Table{
		"on active":                                   "wrote(6 cluster) lease=0s",
		"on active seq=4":                             overtaken,
		"on active seq=6":                             overtaken,
		"on active pair=q":                            overtaken,
		"on active seq=9 sighted seq=5":               overtaken,
		"on active down":                              overtaken,
		"on active no-witness":                        overtaken,
		"on active overtaken":                         "the value was changed by another writer",
		"leader: on active no-witness relay=0s":       "wrote(6 cluster) lease=...",
		"leader: on active no-witness relay=750ms":    overtaken,
		"leader: on active relay=0s overtaken":        "the value was changed by another writer",
		"leader: on active relay=0s read-only":        "through ...: down",
		"leader: on active probed relay=0s read-only": "down",
	}, func(r *rig) string {
		s, _ := r.snapshot()
		err := r.carryOut(r.ctx, &s, failover.Action{Kind: failover.Write, Record: failover.Record{Pair: "p", Seq: 6, Active: self}})
		if errors.Is(err, witness.ErrConflict) && r.path.fault != "" {
			return "a conflict counts as a fault"
		}
		return facts.Result(err, r.written(), r.age("lease", r.node.Lease))
	})
}

func TestEachActionIsAppliedInItsGroupsWhenItReturns(t *testing.T) {
	for kind, table := range map[failover.Kind]facts.Table{
		failover.GuardData:   {"leader:": "0: 1: guarded"},
		failover.GuardAll:    {"leader:": "0: guarded 1: guarded"},
		failover.FenceSelf:   {"leader:": "0: fenced 1: fenced all fenced"},
		failover.PromoteSelf: {"standby:": "0: promoted 1:"},
	} {
		check(t, table, func(r *rig) string {
			s, _ := r.snapshot()
			a := failover.Action{Kind: kind, Guard: entry.Guard{Number: 1, Standby: "b"}}
			a.Record = failover.Record{Generation: 1, Active: "b"}
			result := facts.Result(r.carryOut(r.ctx, &s, a))
			for _, id := range r.o.Groups.All() {
				l := r.o.Groups.Link(id)
				result = facts.Result(result, fmt.Sprint(id, ":"), facts.If(l.ConfirmsFor == "b", "guarded"),
					facts.If(l.Fence.Fenced, "fenced"), facts.If(l.Role == core.RolePromoted, "promoted"))
			}
			return facts.Result(result, facts.If(r.refresh().Fenced, "all fenced"))
		})
	}
}

func TestTheLeaderActsUntilNothingIsLeftOrAStepFails(t *testing.T) {
	check(t, facts.Table{
		"on active=b generation=1 sighted cancelled":   "0s",
		"own: on active=b generation=1 sighted":        "fenced 0s",
		"guarded: protected proven lease=1s":           "rw 0s",
		"guarded: protected proven lease=1s read-only": "rw 200ms",
	}, func(r *rig) string {
		began := r.now()
		r.do(r.act)
		return facts.Result(r.key.requests, facts.If(r.site.Fenced, "fenced"), (r.now() - began).Truncate(retryPause))
	})
}

func TestOnlyTheLeaderPollsTheWitnessAndOnlyAWritableOneCounts(t *testing.T) {
	check(t, facts.Table{
		"active": "",
		"released: was-on active protects=b sighted probed": "r cluster contact=0s",
		"on active deposed":               "",
		"on active":                       "r cluster",
		"on active probed":                "r cluster contact=0s",
		"on active probed sighted down":   "r cluster",
		"on active probed down polled up": "r cluster",
	}, func(r *rig) string {
		r.do(r.poll)
		return facts.Result(r.key.requests, r.sighting.Record.Active, r.age("contact", r.node.Contact))
	})
}

func TestOnlyAStoredValueShowsThatTheWitnessWorks(t *testing.T) {
	check(t, facts.Table{
		"":                                 "",
		"on no-witness":                    "",
		"on":                               "rw works stored=0s",
		"on down":                          "r",
		"on probed down polled up":         "rwww works stored=0s",
		"on probed wait=3s":                "works stored=3s",
		"on probed wait=4s":                "rw works stored=4s",
		"on probed wait=4s down":           "r stored=4s",
		"on probed wait=1m":                "rwww works stored=0s",
		"on probed deposed wait=4s":        "works stored=4s",
		"on probed deposed wait=1m":        "rw works stored=1m0s",
		"on probed deposed needed wait=4s": "rw works stored=4s",

		"on probed wait=4s unconditional":                             "rw stored=4s",
		"on probed wait=4s unconditional probed conditional wait=59s": "stored=1m3s",
		"on probed wait=4s unconditional probed conditional wait=1m":  "rwww works stored=0s",
	}, func(r *rig) string {
		r.scratch.requests = ""
		r.do(r.probe)
		return facts.Result(r.scratch.requests, facts.If(r.path.works(), "works"), r.age("stored", r.path.stored))
	})
}
