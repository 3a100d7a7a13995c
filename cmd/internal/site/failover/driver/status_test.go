package driver

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAPrimaryRefusesClientsWithoutItsLeaseOrWhileAnotherSiteMayBeActive(t *testing.T) {
	type facts struct{ off, noWitness, unread, standby, stopped, founding, leased, restored, replaced, hosts, paired, missing bool }
	lease, unchecked := ErrLease.Error(), errUnchecked.Error()
	for x, want := range map[facts]string{
		{leased: true}:                              "<nil>",
		{hosts: true}:                               lease,
		{leased: true, replaced: true}:              lease,
		{leased: true, replaced: true, hosts: true}: "connect to other:5672",
		{leased: true, restored: true}:              ErrContested.Error(),
		{leased: true, unread: true}:                unchecked,
		{off: true, unread: true, founding: true}:   unchecked,
		{off: true, replaced: true}:                 "<nil>",
		{off: true, unread: true}:                   unchecked,
		{standby: true, unread: true}:               "<nil>", // other checks refuse its clients
		{stopped: true, unread: true}:               "<nil>",
		{off: true, unread: true, paired: true}:     unchecked,
		{off: true, missing: true}:                  unchecked,
		{off: true, missing: true, leased: true}:    "<nil>",
		{off: true, missing: true, stopped: true}:   "<nil>",
		{off: true, missing: true, restored: true}:  ErrContested.Error(),

		{off: true, unread: true, founding: true, noWitness: true, restored: true}: "<nil>",
	} {
		replay.Test(t, func(t *testing.T) {
			d := &Driver{began: time.Now(), sighting: failover.Sighting{Tried: !x.unread}, site: failover.Site{
				Cluster: "a", Guards: []entry.Guard{{}},
				HasWitness: !x.noWitness, Standby: x.standby, Stopped: x.stopped, Founding: x.founding,
			}}
			if !x.off {
				d.site.Guards[0].Number = 1
			}
			if x.leased {
				d.node.Extend(d.now())
			}
			d.history.leased = x.leased
			if x.paired {
				d.site.State.Settings.Pair = "p"
			}
			if x.missing {
				d.sighting.Record = failover.Record{Seq: 1, Active: "a", Guard: 1}
			}
			if x.restored {
				d.site.State.Doubt.Cause = failover.Restored
			}
			if x.replaced {
				d.node.Known.Generation = 1
			}
			if x.hosts {
				d.node.Known.Hosts = "other:5672"
			}
			if got := fmt.Sprint(d.refusal()); !strings.Contains(got, want) {
				t.Errorf("%+v: the refusal is %q, want %q", x, got, want)
			}
		})
	}
}
