package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// own applies control commands on the promoted cluster s, and replays the entry on its rewound
// standby, back.
func own(s, back *coretest.Standby, cmds ...entry.Command) {
	data := control(s.Stamp, cmds...)
	s.Apply(data)
	back.Follow(data, s.Machine.Fingerprint())
}

// changePlaces promotes a driver's standby, makes the rewound former primary replicate from it, and
// checks that both stay equal.
func changePlaces(d *coretest.Driver) (s, back *coretest.Standby) {
	s, back = d.Standby(), d.Rewound(promotion.Generation)
	s.Stamp = d.Stamp + 1_000_000 // this fast clock must be ignored: a standby uses its primary's time
	own(s, back, promotion)
	s.Stamp = d.Stamp
	own(s, back, promotion)
	own(s, back, &entry.LeaderUp{Node: 1, Term: 9}, &entry.NodeUp{Node: 1, Nonce: 99}, &entry.Tick{})
	s.Stamp += 3_600_000
	own(s, back, &entry.Tick{})
	return s, back
}

func TestARewoundPrimaryReplaysThePromotion(t *testing.T) {
	d := started(t)
	d.Batch(1, publish("in flight"), publish("ready"), &entry.Get{Ref: ref, Queue: "q"},
		&entry.QueueDeclare{Ref: ref, Name: "x", Exclusive: true})
	s, back := changePlaces(d)
	l := back.Machine.Link()
	if l.Role != core.RoleStandby || l.Rewound || l.Generation != (entry.Generation{}) || l.SourceGeneration != promotion.Generation {
		t.Errorf("link %+v", l)
	}
	if queues := coretest.Queues(&back.Machine.View, "/"); len(queues) != 1 || queues[0].Ready != 2 ||
		len(coretest.Sessions(&back.Machine.View, "/")) > 0 {
		t.Errorf("queues %+v, sessions %+v", queues, coretest.Sessions(&back.Machine.View, "/"))
	}
	if s.Machine.Stamp() != back.Machine.Stamp() {
		t.Errorf("stamps %d and %d", s.Machine.Stamp(), back.Machine.Stamp())
	}
}

func TestADrainedAndFencedPrimaryIsRewoundToTheFence(t *testing.T) {
	d := started(t)
	d.Batch(1, publish("waits"))
	d.Control(&entry.LinkDrain{Cluster: coretest.SourceCluster, Switch: "s", Millis: 60_000},
		&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: "s"})
	d.Control(&entry.LeaderUp{Node: 1, Term: 3})
	s, back := changePlaces(d)
	if g := back.Machine.Link().SourceFence; g != s.Machine.Link().Fence || g.Fenced {
		t.Errorf("the fence of the cluster that serves now is %+v, not %+v", g, s.Machine.Link().Fence)
	}
}

func TestAPrimaryThatIsRewoundToADrainPassesTheAudit(t *testing.T) {
	d := started(t)
	d.Control(&entry.LinkDrain{Cluster: coretest.SourceCluster, Switch: "s", Millis: 60_000})
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"}, publish("waits"))
	if err := d.Rewound(promotion.Generation).Machine.Audit(); err != nil {
		t.Error(err)
	}
	changePlaces(d)
}

// Other commands that a standby logged before or with its promotion are ignored there, and must
// also be ignored when they are replayed.
func TestOnlyThePromotionCountsOfItsEntry(t *testing.T) {
	d := started(t)
	s, back := d.Standby(), d.Rewound(promotion.Generation)
	s.Stamp = d.Stamp + 5000
	own(s, back, &entry.NodeDown{Node: 1, Incarnation: 1}, &entry.VhostCreate{ID: "x", Name: "x"},
		&entry.LinkDrain{Cluster: coretest.StandbyCluster, Millis: 9},
		&entry.LinkFence{Cluster: coretest.StandbyCluster, Switch: "s"}, &entry.LinkFenceCancel{Cluster: coretest.StandbyCluster},
		&entry.VhostCreate{ID: "z", Name: "z"}, promotion, &entry.VhostCreate{ID: "y", Name: "y"})
	if v := back.Machine.Vhosts(); len(v) != 2 || v[1].Name != "y" {
		t.Errorf("vhosts %+v", v)
	}
	if g := back.Machine.Link().SourceFence; g.Fenced || g.Drain != 0 {
		t.Errorf("fence %+v", g)
	}
}

// A replayed promotion changes nothing if it is of another generation, or if the standby was not
// rewound.
func TestOnlyARewoundGroupReplaysAPromotion(t *testing.T) {
	d := started(t)
	back := d.Rewound(promotion.Generation)
	before := back.Machine.Fingerprint()
	back.Follow(control(d.Stamp, &entry.LinkPromote{Generation: entry.Generation{Number: 7, Cluster: "other"}}), before)
	if l := back.Machine.Link(); !l.Rewound {
		t.Errorf("link %+v", l)
	}
}

// A rewound group still expects the promotion if it restarts between its LinkAttach and that entry.
func TestARewoundGroupExpectsThePromotionAfterARestart(t *testing.T) {
	d := started(t)
	s, back := d.Standby(), d.Rewound(promotion.Generation)
	m := core.New(1)
	back.Machine.Checkpoint(func(key, value []byte) {
		if core.LocalRow(key) {
			if err := m.Load(key, value); err != nil {
				t.Fatal(err)
			}
		}
	}, func([]byte) {})
	if err := m.Loaded(); err != nil {
		t.Fatal(err)
	}
	if l := m.Link(); !l.Rewound || l != back.Machine.Link() {
		t.Errorf("link %+v", l)
	}
	own(s, back, promotion)
}
