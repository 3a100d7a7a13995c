package gate_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
)

// promise is one effect for a channel, with the entries that the standby must have first.
type promise struct {
	kind          core.EffectKind
	index, system uint64
}

// model is a gate without merging or shortcuts: a list of waiting effects for each channel.
type model struct {
	*rig
	rng                    *rand.Rand
	waiting                map[uint16][]promise
	covered, systemCovered uint64
	merged                 bool // the gate has merged confirms
}

// produce applies an entry with up to n effects, most of them confirms.
func (m *model) produce(n int) {
	m.data.Index++
	var list []core.Effect
	for range 1 + m.rng.IntN(n) {
		e := core.Effect{Kind: core.EffectConfirmed, Session: 1, Epoch: 1, Channel: uint16(1 + m.rng.IntN(3)), Count: 1}
		if m.rng.IntN(10) == 0 {
			e.Kind = []core.EffectKind{core.EffectNacked, core.EffectReturned, core.EffectDelivered}[m.rng.IntN(3)]
		}
		list = append(list, e)
		m.waiting[e.Channel] = append(m.waiting[e.Channel], promise{e.Kind, m.data.Index, m.system.Index})
	}
	m.apply(list)
}

// advance lets the standby get up to n more entries of each group.
func (m *model) advance(n uint64) {
	m.covered = min(m.covered+m.rng.Uint64N(n+1), m.data.Index)
	m.systemCovered = min(m.systemCovered+m.rng.Uint64N(n+1), m.system.Index)
	m.gate.Covered(standby, dataGroup, m.covered)
	m.gate.Covered(standby, 0, m.systemCovered)
}

// check compares the effects that have reached the client with those that wait.
func (m *model) check() {
	m.t.Helper()
	for _, e := range m.told {
		m.merged = m.merged || e.Count > 1
		list := m.waiting[e.Channel]
		if int(e.Count) > len(list) {
			m.t.Fatalf("channel %d got %d effects, but only %d were due", e.Channel, e.Count, len(list))
		}
		for _, p := range list[:e.Count] {
			if p.kind != e.Kind || p.index > m.covered || p.system > m.systemCovered {
				m.t.Fatalf("channel %d got effect %v for %+v, with the standby at entry %d, and at %d in the system group",
					e.Channel, e.Kind, p, m.covered, m.systemCovered)
			}
		}
		m.waiting[e.Channel] = slices.Delete(list, 0, int(e.Count))
	}
	m.told = nil
}

func TestEveryEffectPassesOnceInOrderAndOnlyAfterTheStandbyHasItsEntry(t *testing.T) {
	m := &model{rig: newRig(t, "link-confirm", "sync"), rng: rand.New(rand.NewPCG(1, 0)), waiting: map[uint16][]promise{}}
	m.up()
	m.covered = m.data.Index
	m.systemCovered = m.system.Index
	for step := range 600 {
		if m.rng.IntN(10) == 0 {
			m.system.Index++
		}
		m.produce(60)
		if stalled := step%200 < 100; !stalled {
			m.advance(5)
		}
		m.check()
	}
	m.covered = m.data.Index
	m.systemCovered = m.system.Index
	m.cover(standby)
	m.check()
	for channel, list := range m.waiting {
		if len(list) > 0 {
			t.Errorf("%d effects of channel %d never passed", len(list), channel)
		}
	}
	if !m.merged {
		t.Error("too few effects waited for confirms to be merged")
	}
}
