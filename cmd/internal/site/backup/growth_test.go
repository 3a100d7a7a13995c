package backup

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAGroupThatIsAddedWhileABackupIsStoppedIsRestoredWithoutANewSnapshot(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		c.Groups = 1
		o.Pace.Mark = 200 * time.Millisecond
		n := start(t, c)
		end := follow(t, o)
		before := reaches(t, o.To)
		end()

		nodetest.Call(t, n, "POST", "/api/groups", `{"total":2}`, 204)
		nodetest.Call(t, n, "PUT", nodetest.VhostPath("later"), "{}", 201)
		if g := nodetest.VhostOf(t, n, "later").Group; g != 2 {
			t.Fatalf("the vhost is in group %d", g)
		}
		nodetest.Send(t, nodetest.InVhost(t, n, "later"), "work", "in the new group")
		end = follow(t, o)
		if after := reaches(t, o.To); after.ID != before.ID {
			t.Errorf("backup %s has replaced %s", after.ID, before.ID)
		}
		end()

		if _, earlier := restoreTo(t, o.To, before.Until); len(earlier.Groups) != 2 {
			t.Errorf("before the group was added: %+v", earlier.Groups)
		}
		settings, _ := restoreTo(t, o.To, time.Time{})
		if got := nodetest.Take(t, nodetest.InVhost(t, start(t, settings), "later"), "work"); got != "in the new group" {
			t.Errorf("got %q", got)
		}
	})
}
