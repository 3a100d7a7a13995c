package driver

import (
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
