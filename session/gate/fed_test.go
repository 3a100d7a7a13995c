package gate_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/gate"
)

// fedGroup is a group of which the node has no replica.
type fedGroup struct {
	index   uint64
	summary *core.Summary
}

func (*fedGroup) Applied() (index, term uint64)         { return 0, 0 }
func (*fedGroup) View(f func(*core.View))               { f(&core.New(dataGroup).View) }
func (g *fedGroup) Feed() (bool, uint64, *core.Summary) { return true, g.index, g.summary }

func TestAFedNodeHoldsEverythingUntilItHasTheSummary(t *testing.T) {
	const strict, free = 1, 2 // sessions
	g, passed := &fedGroup{index: 5}, map[uint64]int{}
	x := gate.New(gate.Options{
		System: &fedGroup{}, Leads: func(uint64) bool { return true },
		Propose: func(_ uint64, cmd entry.Command) error {
			t.Errorf("the gate proposes %+v", cmd)
			return nil
		},
		Cluster: func() string { return "" },
		VhostOf: func(_ uint64, e *core.Effect) string {
			return map[uint64]string{strict: "strict", free: "free"}[e.Session]
		},
		Dispatch: func(_ uint64, fx *core.Effects) {
			for _, e := range fx.List {
				passed[e.Session]++
			}
		},
	})
	x.AddGroup(dataGroup, g)
	confirm := func() {
		x.Dispatch(dataGroup, &core.Effects{
			List: []core.Effect{{Kind: core.EffectConfirmed, Session: strict}, {Kind: core.EffectConfirmed, Session: free}},
		})
	}
	want := func(when string, ofStrict, ofFree int) {
		t.Helper()
		x.Decide()
		if passed[strict] != ofStrict || passed[free] != ofFree {
			t.Fatalf("%s, %v confirms have passed; want %d and %d", when, passed, ofStrict, ofFree)
		}
	}
	confirm()
	want("without a summary", 0, 0)

	g.summary = &core.Summary{
		Link:     core.Link{Confirms: entry.GateUp, ConfirmsFor: standby},
		Confirms: []core.Confirm{{Vhost: "strict", Mode: core.ConfirmSync, MaxLag: 5000, Degrade: -1}},
	}
	x.Dispatch(dataGroup, &core.Effects{Linked: true})
	want("with a summary", 0, 1)

	g.index = 9
	confirm()
	x.Covered(standby, dataGroup, 8)
	want("when the standby has the first entry", 1, 2)
	x.Covered(standby, dataGroup, 9)
	want("when it has both", 2, 2)
	if x.Marked(dataGroup, 1) {
		t.Error("a fed node may read its own stream files")
	}
}

func TestAReplicaServesOtherNodesReadersOnlyWhenTheStandbyHasItsUnmarkedMessages(t *testing.T) {
	const stream = 1<<32 | 1
	r := newRig(t, "link-confirm", "sync")
	r.cover(standby)
	r.pass(100 * time.Millisecond)
	r.publish()
	r.start()
	if r.gate.Marked(dataGroup, stream) {
		t.Error("after a restart, messages that the standby may lack can be read")
	}
	r.cover(standby)
	r.publish()
	if !r.gate.Marked(dataGroup, stream) {
		t.Error("the standby has caught up, and nothing can be read")
	}
}
