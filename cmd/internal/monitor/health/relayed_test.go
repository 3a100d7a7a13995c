package health

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestASlowStandbyDoesNotSendTheOperatorBackToThePrimary(t *testing.T) {
	var f Facts
	f.Standby = true
	f.Link.Alerts = []wire.Alert{{ID: api.ProblemStandbySlow, Remedy: "On the standby, run: understudy problems."}}
	found := relayedAlert(&f)
	if len(found) != 1 || strings.Contains(found[0].Why+found[0].Remedy, "understudy problems") {
		t.Errorf("the standby reports %+v", found)
	}
}
