package gate

import (
	"fmt"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/session"
)

const (
	// mergeAbove is the number of a session's effects waiting for the standby above which consecutive
	// confirms of a channel are merged.
	mergeAbove = 1024
	// surplusMax limits a session's effects that wait for the standby, not counting deliveries and the
	// results of publishes. Prefetch bounds the deliveries, and link-max-lag the publishes.
	surplusMax = 1 << 16
)

// heldEffects lists, in order, the effects for one session's current connection that wait for the
// standby.
type heldEffects struct {
	vhost    string
	items    []item
	channels map[uint16]int // number of items by channel, without the barriers of early answers
	results  int            // items that are results of publishes
}

// item is an effect that waits until the standby has reached a position.
type item struct {
	at       position
	requeued bool // Withheld has already returned this delivery
	effect   core.Effect
}

// dispatch passes on the effects that need not wait and holds the others.
func (g *group) dispatch(fx *core.Effects) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.modes) == 0 {
		g.gate.o.Dispatch(g.id, fx)
		return
	}
	invariant.Check(len(g.fx.List) == 0, "released effects were never passed on")
	at := g.applied()
	if at.within(g.covered()) { // the standby has read from a node that is ahead of this one
		g.release()
		g.gate.o.Dispatch(g.id, fx)
		return
	}
	var (
		current uint64 // the session that vhost and mode belong to: effects come in runs
		vhost   string
		mode    core.ConfirmMode
		from    int // the first effect that is neither held nor copied to g.fx
	)
	for i := range fx.List {
		e := &fx.List[i]
		if e.Session == 0 {
			continue
		}
		if e.Session != current {
			current = e.Session
			vhost = g.vhostOf(e.Session, g.vhosts, func() string { return g.sessionVhost(e) })
			mode = g.mode(vhost)
		}
		switch {
		case e.Kind == core.EffectAttached || e.Kind == core.EffectDetached:
			delete(g.held, e.Session) // the session's next connection must not get the effects of its last
		case e.Kind == core.EffectReply && e.Command == entry.KindEnd: // an ended session has no held effects
		case mode != core.ConfirmAsync && (waits(e, mode) || g.held[e.Session].precedes(e)):
			g.fx.List = append(g.fx.List, fx.List[from:i]...)
			from = i + 1
			g.hold(e, vhost, at)
		}
	}
	if from == 0 {
		g.gate.o.Dispatch(g.id, fx)
		return
	}
	g.fx.List = append(g.fx.List, fx.List[from:]...)
	g.pass()
}

// pass dispatches the effects in g.fx and empties it. g.mu is held, so that no other effect
// overtakes them.
func (g *group) pass() {
	if len(g.fx.List) > 0 {
		g.gate.o.Dispatch(g.id, &g.fx)
		clear(g.fx.List)
		g.fx.List = g.fx.List[:0]
	}
}

// waits reports whether an effect must itself wait for the standby, even if no earlier effect on
// its channel does. With synchronous replication, all kinds wait except those listed in this
// function.
func waits(e *core.Effect, mode core.ConfirmMode) bool {
	if e.Exact && mode == core.ConfirmSync { // the standby can continue only a conversation that it has all of
		return true
	}
	switch e.Kind {
	case core.EffectRefused, core.EffectPublished:
		return false
	case core.EffectConfirmed, core.EffectNacked, core.EffectReturned:
		return true
	case core.EffectReply:
		return replyWaits(e.Command, mode)
	}
	return mode == core.ConfirmSync
}

// replyWaits reports whether the reply to a command promises something that a standby could lack.
func replyWaits(command entry.Kind, mode core.ConfirmMode) bool {
	switch command {
	case entry.KindChannelOpen, entry.KindQos, entry.KindCancel, entry.KindCredit, entry.KindConfirmSelect, entry.KindTxSelect,
		entry.KindDrain:
		return false
	case entry.KindConsume:
		return mode == core.ConfirmSync
	}
	return true
}

func isDelivery(e *core.Effect) bool {
	return e.Kind == core.EffectDelivered || e.Kind == core.EffectGot
}

// count updates a session's counters when an effect starts (n is 1) or stops (n is -1) waiting for
// the standby.
func (b *heldEffects) count(e *core.Effect, n int) {
	if session.IsEarlyBarrier(e) { // the reply to a drain would otherwise wait behind it for an absent standby
		return
	}
	b.channels[e.Channel] += n
	switch e.Kind {
	case core.EffectConfirmed, core.EffectNacked, core.EffectReturned, core.EffectPublished:
		b.results += n
	}
}

// precedes reports whether a waiting effect must be sent before e. b may be nil.
func (b *heldEffects) precedes(e *core.Effect) bool {
	return b != nil && (e.Exact || b.channels[e.Channel] > 0)
}

// hold appends an effect to its session's list. A delivery drops its record, which would keep a
// whole log entry in memory; the record is read from the store when the delivery is sent.
func (g *group) hold(e *core.Effect, vhost string, at position) {
	g.startTiming(at)
	b := g.held[e.Session]
	if b == nil {
		b = &heldEffects{vhost: vhost, channels: map[uint16]int{}}
		g.held[e.Session] = b
	}
	if b.merge(e, at) || b.replaceBarrier(e, at) {
		return
	}
	x := item{at: at, effect: *e}
	if isDelivery(e) {
		x.effect.Record = nil
	}
	b.items = append(b.items, x)
	b.count(e, 1)
}

// replaceBarrier lets a barrier replace one that directly precedes it, if many effects wait. Barriers
// would otherwise bring a client to surplusMax although it waits for each of its replies.
func (b *heldEffects) replaceBarrier(e *core.Effect, at position) bool {
	n := len(b.items)
	if n <= mergeAbove || !session.IsEarlyBarrier(e) || !session.IsEarlyBarrier(&b.items[n-1].effect) {
		return false
	}
	b.items[n-1] = item{at: at, effect: *e}
	return true
}

// merge combines a confirm with the channel's last waiting effect, if that is a confirm too and
// many effects wait for the standby. It extends only recent confirms, because extending an old one
// would keep delaying all effects behind it.
func (b *heldEffects) merge(e *core.Effect, at position) bool {
	if e.Kind != core.EffectConfirmed || e.Exact || len(b.items) <= mergeAbove {
		return false
	}
	for i := len(b.items) - 1; i >= len(b.items)-mergeAbove/2; i-- {
		x := &b.items[i]
		if x.effect.Channel != e.Channel {
			continue
		}
		if x.effect.Kind != core.EffectConfirmed {
			return false
		}
		x.effect.Count += e.Count
		x.at = at
		return true
	}
	return false
}

// releaseEffects dispatches the held effects whose entries the standby has, or whose vhost no
// longer waits.
func (g *group) releaseEffects(covered position) {
	for id, b := range g.held {
		all := g.mode(b.vhost) == core.ConfirmAsync
		n := 0
		for ; n < len(b.items) && (all || b.items[n].at.within(covered)); n++ {
			e := &b.items[n].effect
			g.fx.List = append(g.fx.List, *e)
			b.count(e, -1)
		}
		clear(b.items[:n])
		if b.items = b.items[n:]; len(b.items) == 0 {
			b.checkEmpty()
			delete(g.held, id)
		}
		if len(g.fx.List) >= passAbove {
			g.pass()
		}
	}
	g.pass()
	if cap(g.fx.List) > 4*passAbove {
		g.fx.List = nil
	}
}

// checkEmpty asserts that the counters have followed the effects, all of which are released. A count that is too low
// would let a reply overtake the held confirms of its channel.
func (b *heldEffects) checkEmpty() {
	invariant.Check(b.results == 0, "the gate has miscounted the results of publishes")
	if invariant.Enabled {
		for _, n := range b.channels {
			invariant.Check(n == 0, "the gate has miscounted a channel's effects")
		}
	}
}

// passAbove is how many released effects are gathered before they are passed on.
const passAbove = 4096

// prune drops the held effects of clients that are gone, and disconnects a client that has too many
// of them: one that keeps sending commands without waiting for any answer. g.mu is held.
func (g *group) prune() {
	for id, b := range g.held {
		if g.overfull(id, b) {
			g.gate.o.Disconnect(g.id, id, fmt.Sprintf(
				"more than %d replies wait for the standby (link-confirm): wait for replies before sending more commands", surplusMax))
		}
		if !g.gate.o.Connected(g.id, id) {
			delete(g.held, id)
		}
	}
}

func (g *group) overfull(id uint64, b *heldEffects) bool {
	surplus := len(b.items) - b.results
	if surplus > surplusMax {
		surplus -= g.inFlight(id, b)
	}
	return surplus > surplusMax
}

// withHeld calls f, under the group's lock, with each session's effects that wait for the standby.
// It does nothing if the group's gate is off.
func (x *Gate) withHeld(id uint64, f func(held map[uint64]*heldEffects)) {
	if g := x.group(id); g != nil && g.on.Load() {
		g.mu.Lock()
		defer g.mu.Unlock()
		f(g.held)
	}
}

// Held returns the number of a group's effects that are waiting for the standby. It leaves out the
// barriers of early answers, which no client gets.
func (x *Gate) Held(id uint64) (effects int) {
	x.withHeld(id, func(held map[uint64]*heldEffects) {
		for _, b := range held {
			for _, n := range b.channels {
				effects += n
			}
		}
	})
	return effects
}

// Contents visits the messages to which a group's effects refer while they wait for the standby.
// The store must keep those messages.
func (x *Gate) Contents(id uint64, visit func(loc message.Loc, size uint32)) {
	x.withHeld(id, func(held map[uint64]*heldEffects) {
		for _, b := range held {
			for i := range b.items {
				e := &b.items[i].effect
				if e.Size > 0 && e.Record == nil {
					visit(e.Loc, e.Size)
				}
				for _, p := range e.Parts {
					visit(p.Loc, p.Size)
				}
			}
		}
	})
}

// Withheld returns a session's deliveries that wait for the standby, except those that need no
// acknowledgement. It implements session.Options.Withheld.
func (x *Gate) Withheld(id, of uint64, on func(channel uint16) bool) (list []session.Delivery) {
	x.withHeld(id, func(held map[uint64]*heldEffects) {
		b := held[of]
		for i := 0; b != nil && i < len(b.items); i++ {
			it := &b.items[i]
			if e := &it.effect; isDelivery(e) && !e.NoAck && !it.requeued && on(e.Channel) {
				it.requeued = true
				list = append(list, session.Delivery{Channel: e.Channel, Tag: e.Tag, Consumer: e.Name})
			}
		}
	})
	return list
}
