package core

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Consumers keep state for their keys, so a hashing exchange never changes its method (entry.Hashing).
// The method and the positions of the bindings determine the mapping. Every copy carries both: a
// restore, an import of definitions, a move of the vhost and the repair of a fragment.
//
// In RabbitMQ's method, positions number the bindings in the order in which they were made. In
// rendezvous hashing, a position stands in for the id that the binding's queue had in another vhost.

// ringPositionMax bounds the positions in a ring, so that counting on from one cannot overflow.
const ringPositionMax = 1 << 62

// hashingRow is the part of an exchange's row that only a hashing exchange has.
type hashingRow struct {
	Hashing      entry.Hashing // 0 for entry.HashingByQueueID
	LastPosition uint64        // in a ring, no binding has had a higher position
}

func (x *hashingRow) code(c *codec.Coder) {
	c.U8((*uint8)(&x.Hashing))
	c.U64(&x.LastPosition)
}

// hashing returns the exchange's method, or 0 if it is no hashing exchange.
func (x *exchange) hashing() entry.Hashing {
	if !x.Type.Hashes() {
		return 0
	}
	return cmp.Or(x.Hashing, entry.HashingByQueueID)
}

func (x *exchange) hasRing() bool { return x.Hashing == entry.HashingRabbitMQ }

// hashingFor returns the stored method of the exchange that a declare creates. A fragment follows the
// choice of fragment 0, whose group may have another feature level.
func (m *Machine) hashingFor(v *vhost, x *entry.ExchangeDeclare) entry.Hashing {
	switch kind, _, _ := v.exchangeType(x); {
	case !kind.Hashes():
	case x.Hashing == entry.HashingByName || x.Hashing == entry.HashingRabbitMQ:
		return x.Hashing
	case x.Hashing == 0 && !m.standIn.copying && m.has(feature.RabbitMQHashing):
		return entry.HashingRabbitMQ
	}
	return 0
}

// requestedPosition returns the position that a bind asks for, or 0 if it means nothing to the exchange.
func (x *exchange) requestedPosition(cmd *entry.Binding) uint64 {
	switch {
	case !x.Type.Hashes() || x.hasRing() != (cmd.Hashing == entry.HashingRabbitMQ):
		return 0
	case x.hasRing() && cmd.Position > ringPositionMax:
		return route.Idle
	}
	return cmd.Position
}

// givePosition adds the next position in a ring to a bind, so that all fragments use the same.
func (v *vhost) givePosition(cmd *entry.Binding) {
	if x := v.exchange[cleanName(cmd.Source)]; x != nil && x.hasRing() && x.requestedPosition(cmd) == 0 {
		cmd.Hashing = entry.HashingRabbitMQ
		cmd.Position = x.LastPosition + 1
	}
}

// takePosition decides the position of a new binding in its exchange's ring, if there is one. As in
// RabbitMQ, only a destination's first binding to a consistent hash exchange gets keys.
func (b *binding) takePosition(cx *context) {
	x := b.source
	switch {
	case !x.hasRing():
		return
	case x.owners[b.dest()] != nil:
		b.Position = route.Idle
	case b.Position == 0:
		b.Position = x.LastPosition + 1
	}
	b.notePosition(cx)
}

func (b *binding) notePosition(cx *context) {
	if x := b.source; x.hasRing() && b.Position != route.Idle && b.Position > x.LastPosition {
		x.LastPosition = b.Position
		cx.touch(x)
	}
}

// indexPosition passes a binding's position to the router, and records the owner of its destination's
// buckets.
func (v *vhost) indexPosition(b *binding, args message.Table) {
	x, position := b.source, b.Position
	if position == 0 && x.Hashing == entry.HashingByName {
		position = xxhash.Sum64String(b.Destination)
	}
	if position != 0 {
		v.router.SetPosition(b.Source, b.dest(), b.Key, args, position)
	}
	if !x.hasRing() || x.Type != route.ConsistentHash || position == route.Idle {
		return
	}
	if x.owners == nil {
		x.owners = map[route.Dest]*binding{}
	}
	x.owners[b.dest()] = b
}

// disown forgets that a binding owns its destination's buckets, if it does.
func (b *binding) disown() {
	if owners := b.source.owners; owners[b.dest()] == b {
		delete(owners, b.dest())
	}
}

// leaveRing takes a binding's destination out of the ring of a consistent hash exchange. RabbitMQ does
// that at every unbind, even if the destination has another binding.
func (b *binding) leaveRing(cx *context, v *vhost) {
	if owner := b.source.owners[b.dest()]; owner != nil {
		owner.reposition(cx, v, route.Idle)
	}
}

// repairPosition gives a fragment's binding the position that it has in another fragment.
func (b *binding) repairPosition(cx *context, v *vhost, position uint64) {
	if position != route.Idle {
		b.leaveRing(cx, v)
	}
	b.reposition(cx, v, position)
}

func (b *binding) reposition(cx *context, v *vhost, position uint64) {
	cx.steps += stepsObject + stepsByte*len(b.Arguments)
	b.disown()
	b.Position = position
	b.notePosition(cx)
	v.indexPosition(b, message.TableOf(b.Arguments))
	cx.touch(b)
}

// portablePosition returns the position with which a binding keeps its keys in a vhost whose queues
// have other ids, or 0 if it needs none.
func (b *binding) portablePosition(v *vhost) uint64 {
	if b.Position == 0 && b.queue != nil && b.source.hashing() == entry.HashingByQueueID && !v.fragmented() {
		return route.PointOf(b.dest())
	}
	return b.Position
}

// ExportedWithOldHashing reports whether the hashing exchanges in a definitions file use
// entry.HashingByQueueID without saying so. level is the feature level that the file states.
func ExportedWithOldHashing(level uint64) bool { return !feature.RabbitMQHashing.In(level) }
