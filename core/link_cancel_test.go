package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// Different nodes propose a switchover's drain, fence and cancellation, so they can reach the log
// in any order.
func TestLateCommandsOfACancelledSwitchoverAreIgnored(t *testing.T) {
	drain := &entry.LinkDrain{Cluster: coretest.SourceCluster, Switch: "a", Millis: 60_000}
	fence := &entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "a"}
	cancel := &entry.LinkFenceCancel{Cluster: coretest.SourceCluster, Switch: "a"}
	for what, order := range map[string][]entry.Command{
		"the cancel comes first":         {cancel, drain, fence},
		"the fence comes behind it":      {drain, cancel, fence},
		"the fence comes again":          {drain, fence, cancel, fence},
		"the drain comes again, and all": {drain, fence, cancel, drain, fence, cancel},
	} {
		d := started(t)
		d.Control(order...)
		if g := d.Machine.Link().Fence; g.Holds() {
			t.Errorf("%s: the fence is %+v", what, g)
		}
		d.Control(&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "b"})
		if g := d.Machine.Link().Fence; !g.Fenced || g.Switch != "b" {
			t.Errorf("%s, and then another switch: the fence is %+v", what, g)
		}
		d.Control(&entry.LinkFenceCancel{Cluster: coretest.SourceCluster, Switch: "b"})
		if g := d.Machine.Link().Fence; g.Holds() || g != (core.Fence{Cancelled: "b"}) {
			t.Errorf("%s, and then another switch that is taken back: the fence is %+v", what, g)
		}
	}
}
