package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

var revival = &entry.LinkRevive{
	Cluster: coretest.SourceCluster, Generation: entry.Generation{Number: 2, Cluster: coretest.SourceCluster},
	Lost: "lost", CompleteUntil: 900,
}

func TestARevivedGroupKeepsItsMessagesAndIgnoresTheFenceThatItHasOverruled(t *testing.T) {
	for name, fence := range map[string]entry.Command{
		"failover":   &entry.LinkFenced{Cluster: coretest.SourceCluster, Generation: entry.Generation{Number: 1, Cluster: "lost"}},
		"switchover": &entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "a"},
	} {
		d := started(t)
		d.Batch(1, publish("kept"))
		d.Control(guard(1, false), fence)
		d.Control(revival)
		since := d.Index
		d.Control(fence, revival, guard(1, false))
		d.Restart()
		l := d.Machine.Link()
		if l.Fence.Holds() || !l.Revived() || l.Since != since || l.Source != "lost" || l.Stamp != 900 ||
			l.Guard.Holds() || l.Confirms != entry.GateOff {
			t.Errorf("%s: the group has %+v", name, l)
		}
		if v := d.Machine.Vhosts()[0]; v.Ready != 1 || v.Sessions != 0 {
			t.Errorf("%s: the vhost is %+v, want one message and no session", name, v)
		}
		if effects := d.Batch(1, &entry.Attach{Vhost: "/"}); len(only(effects, core.EffectAttached)) != 1 {
			t.Errorf("%s: a client's attach has the effects %+v", name, effects)
		}
		if replayed := d.Standby().Machine.Link(); replayed.Role != core.RoleStandby || replayed.SourceGuard.Holds() {
			t.Errorf("%s: the standby has %+v", name, replayed)
		}
	}
}

func TestARevivalRaisesTheFeatureLevelThatAFenceHasFrozen(t *testing.T) {
	d := coretest.NewReleased(t)
	d.Control(&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "a"})
	d.Control(revival)
	if level, fence := d.Machine.Level(), d.Machine.Link().Fence; level != feature.Revive.Level() || fence.Holds() {
		t.Errorf("level %d, %+v", level, d.Machine.Link())
	}
}

func TestAStandbyIsNotRevived(t *testing.T) {
	s := coretest.NewStandby(t)
	before := s.Machine.Link()
	s.Own(&entry.LinkRevive{Cluster: coretest.StandbyCluster, Generation: revival.Generation})
	if after := s.Machine.Link(); after != before {
		t.Errorf("the standby has changed from %+v to %+v", before, after)
	}
}
