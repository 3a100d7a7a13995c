package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
)

func TestAPromotionKeepsOriginsAndNamesNewMessagesAfterItsCluster(t *testing.T) {
	d, s := promoted(t)
	vhost := d.Machine.Vhosts()[0].Name
	before, _ := d.Machine.Lineage(vhost, 0)
	after, _ := s.Machine.Lineage(vhost, 0)
	if before.Origin(2) != after.Origin(2) {
		t.Errorf("%q has become %q", before.Origin(2), after.Origin(2))
	}
	fresh := after.Origin(1<<40 + 3)
	if sameQueues, sameHistory := core.CompareOrigins(before.Origin(2), fresh); !sameQueues || sameHistory {
		t.Errorf("%q does not name %s", fresh, coretest.StandbyCluster)
	}
}
