package linkmode

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestAnInvalidModeIsRefusedWithItsCause(t *testing.T) {
	for value, cause := range map[string]string{
		`"sync"`:                  "must be an object",
		`null`:                    "is missing",
		`{"link-max-lag":"1s"}`:   "is missing",
		`{"link-confirm":"SYNC"}`: "async, bounded or sync",
		`{"link-confirm":"sync","on-loss":"block"}`: "unknown key 'on-loss'",
	} {
		if _, err := Parse([]byte(value)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: %v", value, err)
		}
	}
}

func TestAModeIsInForceOnlyWhileConfirmsWait(t *testing.T) {
	for _, c := range []struct {
		link    core.Link
		degrade int64
		want    string
	}{
		{core.Link{Confirms: entry.GateUp}, 1, "sync"},
		{core.Link{Confirms: entry.GateOff}, -1, "async"},
		{core.Link{Confirms: entry.GateDegraded}, -1, "sync"},
		{core.Link{Confirms: entry.GateDegraded}, 0, "async"},
		{core.Link{Role: core.RoleStandby}, -1, "unknown"},
	} {
		if got := describe(core.Confirm{Mode: core.ConfirmSync, Degrade: c.degrade}, &c.link); got.InForce != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
