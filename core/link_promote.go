package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/lineage"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// gapWide and gapNarrow are how far 64-bit and 32-bit counters jump at a promotion, so that numbers
// assigned by the primary's unreplicated entries are not reused.
const (
	gapWide   = lineage.Gap
	gapNarrow = 1 << 20
)

// applyLinkPromote promotes a standby's group at its current position. It detaches all sessions
// from the former primary's nodes, and drops those nodes' registrations.
func (m *Machine) applyLinkPromote(x *entry.LinkPromote) {
	l := &m.link
	if m.replaying {
		m.replayPromotion(x)
		return
	}
	cancelled := x.Switch != "" && l.Switch == x.Switch && l.SwitchState == SwitchCancelled
	if !m.ours(x.Cluster) || l.Role != RoleStandby || cancelled {
		return
	}
	l.Role = RolePromoted
	l.Generation = x.Generation
	l.Since = m.index
	l.Stamp = m.header.Stamp
	l.Print = m.fingerprint
	// The new primary has no standby yet, so confirms must not wait for one.
	l.Confirms = entry.GateOff
	l.ConfirmsFor = ""
	l.ConfirmsWhy = ""
	m.fence = &l.Fence
	l.SourceFence = Fence{}
	fx := m.fx
	m.fx = &m.nowhere
	m.nowhere.Node = ^uint64(0)
	m.nowhere.List = m.nowhere.List[:0]
	m.beginPromoted(x.Generation.Number, x.Switch)
	m.fx = fx
	invariant.Check(len(m.nodes) == 0 && !m.fence.Holds(), "a promoted group keeps nodes of the former primary, or a fence")
	// Replayed entries have no effects. Without this, a node would drop the first events.
	fx.Rebound = true
	m.linked(x.Kind(), "")
}

// replayPromotion applies the primary's own promotion to a group that was rewound to just before
// it. Any other replayed promotion is ignored.
func (m *Machine) replayPromotion(x *entry.LinkPromote) {
	l := &m.link
	if !l.Rewound || x.Generation != l.SourceGeneration {
		return
	}
	l.Rewound = false
	l.SourceFence = Fence{}
	m.fence = &l.SourceFence
	m.beginPromoted(x.Generation.Number, x.Switch)
}

// beginPromoted turns the replicated state of the former primary into the promoted cluster's
// initial state. kind is entry.LinkPromote.Switch.
func (m *Machine) beginPromoted(generation uint64, kind string) {
	m.disown()
	m.promoteSessions(generation)
	m.header.InheritedTopology = m.header.Topology
	m.jump(kind)
	m.liftFence(m.fence)
	m.serve()
	m.sealTranscripts() // these effects are for the former primary's nodes
}

// disown detaches every session and forgets the former primary's nodes.
func (m *Machine) disown() {
	m.passOverGroup(passDisown, 0)
	for _, n := range m.nodes {
		n.gone = true
		m.touch(n)
	}
	m.nodes = nil
}

// jump advances every counter past the numbers that the former primary may have assigned in
// unreplicated entries.
func (m *Machine) jump(kind string) {
	m.header.Sessions += gapWide
	m.header.Vhosts += gapNarrow
	m.touch(&m.header)
	for _, v := range m.vhosts {
		v.Messages += gapWide
		v.Delayed += gapWide
		v.Queues += gapNarrow
		v.Consumers += gapNarrow
		m.touch(v)
		// The numbers of pulled messages must stay below those of the fragment's own.
		if p := v.pulls; p != nil && p.Pulled+2*gapWide < v.pulledBelow {
			p.Pulled += gapWide
			m.touch(p)
		}
		keeps := v.keepsOffsets(&m.context, kind)
		for q := range v.queues.all() {
			switch {
			case q.stream == nil:
			case keeps:
				q.stream.continueStream(&m.context)
			default:
				q.stream.jump(&m.context)
			}
		}
	}
}

// keepsOffsets reports whether a promotion has kept every message that a reader of a vhost's streams can have seen.
// Otherwise a reader with a stored offset would skip the new messages that reuse the lost offsets.
func (v *vhost) keepsOffsets(cx *context, kind string) bool {
	switch {
	case !cx.has(feature.KeptOffsets):
		return false
	case kind == entry.PromotionGuarded:
		return v.modeSources(cx.chosenMode()).GuardedConfirm(v.Name).Mode == ConfirmSync
	}
	return kind == entry.PromotionPlanned
}
