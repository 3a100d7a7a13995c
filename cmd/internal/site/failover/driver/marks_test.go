package driver

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestACopyOfAClusterDoubtsThatItIsTheActiveSite(t *testing.T) {
	for cause, table := range map[failover.Cause]facts.Table{
		failover.Restored:  {"claims": "restored", "on": "restored automatic", "displaced": "displaced", "standby:": ""},
		failover.Recovered: {"": "recovered", "on": "on recovered automatic"},
	} {
		check(t, table, func(r *rig) string {
			_, err := r.MarkCopy(r.ctx, cause, "former")
			return r.outcome(err)
		})
	}
}

func TestALossIsRecordedUntilAnOperatorGivesItUp(t *testing.T) {
	check(t, facts.Table{
		"":           "loss=b",
		"loss=c":     "loss=c",
		"given-up=b": "given-up=b",
		"given-up=c": "loss=b given-up=c",
	}, func(r *rig) string {
		r.site.State = failover.State{} // another node has stored the state
		return r.outcome(r.MarkLoss(r.ctx, failover.Loss{Standby: "b"}))
	})
	check(t, facts.Table{"loss=b": "given-up=b", "on": "on claims"}, func(r *rig) string { return r.outcome(r.MarkClaim(r.ctx)) })
}

func TestOnlyAFormerPrimaryCanBeDismissed(t *testing.T) {
	check(t, facts.Table{"": "false false revision 0", "promoted:": "false true revision 1"}, func(r *rig) string {
		return facts.Result(r.Dismissed(), r.Dismiss(r.ctx), r.Dismissed(), "revision", r.State().Revision)
	})
}

func TestOnlyAPrimarysLeaderReplicatesItsSettings(t *testing.T) {
	check(t, facts.Table{"": "", "on deposed": "", "own: on": "proposed on", "fenced: on": "", "standby: on": ""}, func(r *rig) string {
		groupstest.Settle()
		before, began := r.applied()[0], r.now()
		r.do(r.publishSettings)
		waited := r.now()-began >= commitTimeout
		groupstest.Settle()
		proposed := r.applied()[0] > before
		r.store(failover.State{}) // as in a cluster that has only the replicated data
		return facts.Result(facts.If(proposed, "proposed"), facts.If(waited, "waited"), r.stored())
	})
}
