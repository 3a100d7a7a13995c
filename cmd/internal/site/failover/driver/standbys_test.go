package driver

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestNoSwitchoverPassesAStandbyThatMayTakeOver(t *testing.T) {
	check(t, facts.Table{
		"on":                 "",
		"guarded: on":        "automatic failover could also promote the standby b...",
		"guarded: on paused": "automatic failover could also promote the standby b...",
		"guarded: on waived": "",
	}, func(r *rig) string { return facts.Result(errors.Join(r.MaySwitchTo("b"), r.MaySwitchTo("c"))) })
}

func TestAStandbysResultInvitesNoOtherToTheTestOfTheWitness(t *testing.T) {
	check(t, facts.Table{"from=b race=x raced=x": "raced b"}, func(r *rig) string {
		r.race.Standby = "b"
		note, _ := json.Marshal(r.message)
		r.Beat("b", note)
		return facts.Result(facts.If(r.race.Done, "raced"), r.race.Standby)
	})
}
