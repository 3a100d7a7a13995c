package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A group of the durability class "confirmed" applies relaxed entries before they are synced, so a
// loss of power can undo deliveries that clients have seen. replication/DESIGN.md has the protocol.

// lossRow has a vhost's last message numbers at the time of its group's latest possible loss without
// feature.SyncPoints. A lost entry may have delivered any message up to them.
type lossRow struct{ OwnAtLoss, PulledAtLoss uint64 }

func (r *lossRow) code(c *codec.Coder) {
	c.U64(&r.OwnAtLoss)
	c.U64(&r.PulledAtLoss)
}

// Relaxes reports whether the group has the durability class "confirmed", and whether its next
// entry may be relaxed. That is not so while a named session could see the entry before its sync.
func (m *View) Relaxes() (class, now bool) {
	if !m.header.Relaxes {
		return false, false
	}
	exposed := func(v *vhost) bool { return len(v.byKey) != v.detached }
	if m.has(feature.SyncPoints) {
		exposed = func(v *vhost) bool { return v.namedReaders > 0 } // streams are read without effects
	}
	return true, len(m.behind) == 0 && !slices.ContainsFunc(m.vhosts, exposed)
}

func (m *Machine) applyRelax(x *entry.Relax) {
	if m.has(feature.ConfirmedDurability) {
		m.header.Relaxes = x.On
		m.touch(&m.header)
	}
}

// applyPossibleLoss flags the messages that lost entries can have delivered. It also ends every
// registration: a client could otherwise acknowledge a lost delivery whose tag now belongs to another
// message.
func (m *Machine) applyPossibleLoss() {
	if !m.header.Relaxes {
		return
	}
	for _, v := range m.vhosts {
		if !v.suspended() { // a suspended vhost delivers nothing, and the entry that suspended it was synced
			v.flagAfterLoss(&m.context)
		}
	}
	for _, n := range m.nodes {
		m.markDown(n)
	}
}

func (v *vhost) flagAfterLoss(cx *context) {
	if cx.has(feature.SyncPoints) {
		for q := range v.queues.all() {
			q.flagReserve(cx)
		}
		return
	}
	v.OwnAtLoss = v.Messages
	if v.pulls != nil {
		v.PulledAtLoss = v.pulls.Pulled
	}
	cx.touch(v)
}

// redelivered reports whether a message may have been delivered before.
func (v *vhost) redelivered(r *ready.Ref) bool {
	if v.isPulled(r) {
		return r.Flags&flagRedelivered != 0 || r.Number <= v.PulledAtLoss
	}
	return r.Flags&flagRedelivered != 0 || r.Number <= v.OwnAtLoss
}

// letterFlags returns the initial flags of a dead letter. Where entries can be lost, it inherits
// the redelivered flag: a lost entry may have delivered the same dead letter under another number.
func (v *vhost) letterFlags(x *delayedRow) uint32 {
	if r := x.ref(); (v.header.Relaxes || v.lossRow != lossRow{}) && v.redelivered(&r) {
		return flagRedelivered
	}
	return 0
}
