package node

import (
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
)

// A standby that is promoted before its system group has replicated anything has no vhost and no
// user. It must still start to serve.
func TestAStandbyPromotedBeforeItHasAUserServesItsData(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		original := start(t, from)
		ready(t, original)
		send(t, dial(t, original), "work", "kept")
		logs := map[uint64]source.Log{}
		for _, g := range original.groups.All() {
			logs[g] = local(original, g).Raft()
		}
		logs[groups.System] = canned{applied: 1} // the system group has nothing to replicate yet
		to.LinkSource = serveLogs(t, logs, original.site.Identity)
		standby := start(t, to)
		eventually(t, "the standby has the data groups", func() bool {
			for _, g := range original.groups.Data() {
				if applied, _ := local(original, g).State.Applied(); standby.groups.Link(g).Position.Index != applied {
					return false
				}
			}
			return standby.groups.Link(groups.System).Position == entry.Origin()
		})
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
			t.Fatal(err)
		}
		c := dial(t, standby)
		if body := take(t, c, "work"); body != "kept" {
			t.Errorf("got %q", body)
		}
		send(t, c, "work", "after")
	})
}
