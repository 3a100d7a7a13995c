package grouping

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/packed"
)

// A backlog may have nearly as many groups as messages. Its small groups that only wait for their turns are
// packed, and any change makes an object of one again.

const (
	groupObjects  = 4096 // the groups that an Index keeps as objects before it packs any
	smallMessages = 6    // the most messages of a small group
)

// The values of a packed group. Each message has the distance of its number from the previous one's, or 0.
const (
	valueTurn = iota
	valueMessages
)

// smallGroups has the packed groups.
type smallGroups struct {
	byKey *packed.Table

	// byTurn is a second ring of groups that any holder may get. Its only value is the key. It has every
	// packed group, and the objects that have not left it yet, which point to the empty list ring.
	byTurn *packed.Table
	ring   ring
}

// find returns the group of a key as an object, or nil.
func (x *Index) find(key uint64) *group {
	if g := x.groups.of[key]; g != nil || x.small.byKey == nil {
		return g
	}
	r := x.small.byKey.Get(key)
	if r == nil {
		return nil
	}
	number := r.Values[valueMessages]
	g := x.newGroup(key, number)
	for _, distance := range distancesOf(r)[1:] {
		number += distance
		x.extend(g, number)
	}
	g.turn = r.Values[valueTurn]
	g.ring = &x.small.ring
	x.small.byKey.Remove(key)
	return g
}

func distancesOf(r *packed.Row) []uint64 {
	distances := r.Values[valueMessages:]
	return distances[:slices.Index(distances, 0)]
}

// pack replaces a group's object by a packed row, if the group is small and free, and there are many.
func (x *Index) pack(g *group) {
	if len(x.groups.of) <= x.objects || g.waiting.n > smallMessages || g.key == NoKey || g.turn == 0 || x.holds.of[g.key] != nil {
		return
	}
	s := &x.small
	if s.byKey == nil {
		s.byKey = packed.NewTable(valueMessages + smallMessages)
		s.byTurn = packed.NewTable(1)
	}
	if g.ring != &s.ring {
		turn := packed.Row{Number: g.turn}
		turn.Values[0] = g.key
		if !s.byTurn.Add(&turn) {
			return
		}
		x.leave(g)
	}
	r := packed.Row{Number: g.key}
	r.Values[valueTurn] = g.turn
	for k, previous := valueMessages, uint64(0); g.waiting.n > 0; k++ {
		number := g.waiting.first()
		g.waiting.remove(number)
		r.Values[k] = number - previous
		previous = number
	}
	s.byKey.Add(&r)
	g.ring = nil
	x.forget(g)
}
