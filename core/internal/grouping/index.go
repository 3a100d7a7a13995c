package grouping

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
)

// NoKey stands for the key of the messages that have none. They take their turns together, but have no
// holder and no limit.
const NoKey = 0

// Holder identifies a consumer or, if Consumer is 0, a channel that gets messages one by one.
type Holder struct {
	Session  uint64
	Consumer uint32
	Channel  uint16 // 0 for a consumer, which may change its channel
}

// Turn is a group's place in the order of turns. The caller stores it with the group's first waiting
// message. The zero Turn says that there is nothing to store.
type Turn struct {
	Message, Turn uint64
	Former        uint64 // a message whose stored turn the caller must reset to 0, if any
}

// draining is the turn of a group that delivers nothing until its hold has ended. Unlike other turns, it
// must not stay with a message that is no longer the first, because Load could not tell that it is stale.
const draining = math.MaxUint64

// group is the waiting messages of one key. It has at least one.
type group struct {
	link[*group]
	key     uint64
	waiting numbers
	ring    *ring  // nil while the group cannot deliver
	turn    uint64 // rises along a ring
	bySize  int
}

func (g *group) before(other *group) bool { return g.waiting.n > other.waiting.n }
func (g *group) place() *int              { return &g.bySize }

func (g *group) storedTurn() Turn { return Turn{Message: g.waiting.first(), Turn: g.turn} }

// ring is a list of groups that can deliver, in the order of their turns.
type ring struct {
	list[*group]
	holder  Holder
	isWoken bool
	inWoken int
}

func (r *ring) before(other *ring) bool { return r.holder.Consumer < other.holder.Consumer }
func (r *ring) place() *int             { return &r.inWoken }

// hold counts the messages of one key that are in flight or wait for a retry. It has at least one.
type hold struct {
	link[*hold]
	key             uint64
	holder          Holder // of the messages in flight
	flying, retries int
	since           int64 // the time of the group's last progress
}

// Index is the message groups of one queue.
type Index struct {
	limit int     // messages in flight per group
	turns *uint64 // the last turn; the caller stores it

	// Invariant: groups and bySize have the same members. A group is in free or small if it has no hold. It is in
	// its holder's ring if its hold has no retry and is below the limit, unless it drains. No ring in
	// held is empty.
	groups table[group]
	bySize ranking[*group]
	free   ring
	held   map[Holder]*ring

	// woken has every consumer's ring that has gained a group, or was passed to Wake, since Woken last
	// found that the consumer was busy.
	woken ranking[*ring]

	// Invariant: byAge has all holds, by rising since.
	holds table[hold]
	byAge list[*hold]

	idleHolds int // holds whose key has no waiting message

	small   smallGroups
	objects int // groupObjects, except in tests
}

// New returns an empty Index. It counts the turns in *turns.
func New(limit int, turns *uint64) *Index {
	return &Index{limit: limit, turns: turns, objects: groupObjects}
}

// Add adds a new or returned message to the waiting ones.
func (x *Index) Add(key, number uint64) Turn {
	g, former := x.add(key, number)
	defer x.pack(g)
	switch {
	case g.waiting.n == 1:
		return x.join(g)
	case number < former && g.turn == draining:
		return Turn{Message: number, Turn: draining, Former: former}
	case number < former && g.ring != nil:
		return g.storedTurn()
	}
	return Turn{}
}

// add returns the message's group, and the message that was its first one before, or 0.
func (x *Index) add(key, number uint64) (g *group, former uint64) {
	g = x.find(key)
	if g != nil {
		former = g.waiting.first()
		x.extend(g, number)
		return g, former
	}
	g = x.newGroup(key, number)
	if x.holds.of[key] != nil {
		x.idleHolds--
	}
	return g, 0
}

func (x *Index) newGroup(key, number uint64) *group {
	g := x.groups.add(key)
	g.value = g
	g.key = key
	g.turn = 0
	g.waiting.add(number)
	heap.Push(&x.bySize, g)
	return g
}

func (x *Index) extend(g *group, number uint64) {
	g.waiting.add(number)
	heap.Fix(&x.bySize, g.bySize)
}

// forget deletes the object of a group that is in no ring.
func (x *Index) forget(g *group) {
	heap.Remove(&x.bySize, g.bySize)
	x.groups.remove(g.key, g)
	if x.groups.shrink() {
		for _, other := range x.bySize {
			x.groups.of[other.key] = other
		}
	}
}

// Remove removes a waiting message. Its group keeps its turn.
func (x *Index) Remove(key, number uint64) Turn {
	g := x.find(key)
	wasFirst := g.waiting.first() == number
	g.waiting.remove(number)
	if g.waiting.n > 0 {
		defer x.pack(g)
		heap.Fix(&x.bySize, g.bySize)
		if wasFirst && (g.ring != nil || g.turn == draining) {
			return g.storedTurn()
		}
		return Turn{}
	}
	x.leave(g)
	x.forget(g)
	if x.holds.of[key] != nil {
		x.idleHolds++
	}
	return Turn{}
}

// Clear removes all waiting messages, in constant time.
func (x *Index) Clear() {
	*x = Index{limit: x.limit, turns: x.turns, objects: x.objects, holds: x.holds, byAge: x.byAge, idleHolds: len(x.holds.of)}
}

// ringOf returns the ring in which a group belongs, or nil.
func (x *Index) ringOf(g *group) *ring {
	h := x.holds.of[g.key]
	switch {
	case h == nil:
		return &x.free
	case h.retries > 0 || h.flying >= x.limit || g.turn == draining:
		return nil
	}
	r := x.held[h.holder]
	if r == nil {
		if x.held == nil {
			x.held = map[Holder]*ring{}
		}
		r = &ring{holder: h.holder}
		x.held[h.holder] = r
	}
	x.wake(r)
	return r
}

// join gives a group the last turn, if the group can deliver.
func (x *Index) join(g *group) Turn {
	if g.ring = x.ringOf(g); g.ring == nil {
		return Turn{}
	}
	*x.turns++
	g.turn = *x.turns
	g.ring.append(&g.link)
	return g.storedTurn()
}

func (x *Index) leave(g *group) {
	r := g.ring
	if r == nil {
		return
	}
	g.ring = nil
	if r == &x.small.ring {
		x.small.byTurn.Remove(g.turn)
		return
	}
	r.remove(&g.link)
	if r.first == nil && r != &x.free {
		delete(x.held, r.holder)
		x.lull(r)
	}
}

// Pass ends a group's turn. The group gets the last one, if it can deliver.
func (x *Index) Pass(key uint64) Turn {
	g := x.find(key)
	if g == nil {
		return Turn{}
	}
	x.leave(g)
	return x.join(g)
}

// Drain stops a group's deliveries until it has no message in flight, or no waiting one.
func (x *Index) Drain(key uint64) Turn {
	g := x.find(key)
	if g == nil || x.holds.of[key] == nil {
		return Turn{}
	}
	x.leave(g)
	g.turn = draining
	return g.storedTurn()
}

// Deliver records that a holder gets one of a group's messages, and ends the group's turn.
func (x *Index) Deliver(key uint64, to Holder, now int64) Turn {
	if key != NoKey {
		h := x.holdOf(key, now)
		h.holder = to
		h.flying++
	}
	return x.Pass(key)
}

// Settle records that one of a group's deliveries has ended.
func (x *Index) Settle(key uint64, now int64) Turn {
	if key == NoKey {
		return Turn{}
	}
	h := x.holds.of[key]
	h.flying--
	return x.release(h, now)
}

// Delay records that one of a group's messages waits for a retry.
func (x *Index) Delay(key uint64, now int64) {
	if key != NoKey {
		x.holdOf(key, now).retries++
		x.Pass(key)
	}
}

// EndDelay records that a message no longer waits for a retry.
func (x *Index) EndDelay(key uint64, now int64) Turn {
	if key == NoKey {
		return Turn{}
	}
	h := x.holds.of[key]
	h.retries--
	return x.release(h, now)
}

func (x *Index) holdOf(key uint64, now int64) *hold {
	h := x.holds.of[key]
	if h != nil {
		return h
	}
	h = x.holds.add(key)
	*h = hold{key: key, since: now}
	h.value = h
	x.byAge.append(&h.link)
	if x.find(key) == nil {
		x.idleHolds++
	}
	return h
}

// release lets a group continue after one of its hold's counts has fallen.
func (x *Index) release(h *hold, now int64) Turn {
	g := x.groups.of[h.key]
	x.byAge.remove(&h.link)
	if h.flying+h.retries > 0 {
		h.since = now
		x.byAge.append(&h.link)
		if g == nil || g.ring != nil {
			return Turn{}
		}
		return x.join(g)
	}
	x.holds.remove(h.key, h)
	if x.holds.shrink() {
		for other := x.byAge.first; other != nil; other = other.next {
			x.holds.of[other.value.key] = other.value
		}
	}
	if g == nil {
		x.idleHolds--
		return Turn{}
	}
	defer x.pack(g)
	x.leave(g)
	return x.join(g)
}

// HasFree reports whether a group can deliver to any holder.
func (x *Index) HasFree() bool { return x.free.first != nil || x.small.byTurn.Len() > 0 }

// Next returns the next message for a holder, or false if there is none.
func (x *Index) Next(to Holder) (key, number uint64, ok bool) {
	next := x.free.first
	if r := x.held[to]; r != nil && (next == nil || r.first.value.turn < next.value.turn) {
		next = r.first
	}
	if r := x.small.byTurn.After(0); r != nil && (next == nil || r.Number < next.value.turn) {
		key = r.Values[0]
		return key, x.Info(key).First, true
	}
	if next == nil {
		return 0, 0, false
	}
	return next.value.key, next.value.waiting.first(), true
}

// Wake says that a consumer is no longer busy.
func (x *Index) Wake(consumer Holder) {
	if r := x.held[consumer]; r != nil {
		x.wake(r)
	}
}

func (x *Index) wake(r *ring) {
	if !r.isWoken && r.holder.Consumer != 0 {
		r.isWoken = true
		heap.Push(&x.woken, r)
	}
}

func (x *Index) lull(r *ring) {
	if r.isWoken {
		r.isWoken = false
		heap.Remove(&x.woken, r.inWoken)
	}
}

// Woken returns the oldest consumer that is not busy, and holds a group that can deliver. It returns 0
// if there is none. A busy consumer is not considered again before Wake, or before it gains a group.
func (x *Index) Woken(busy func(consumer uint32) bool) uint32 {
	for len(x.woken) > 0 {
		r := x.woken[0]
		if !busy(r.holder.Consumer) {
			return r.holder.Consumer
		}
		x.lull(r)
	}
	return 0
}

// Load adds a waiting message with its stored turn. Pass the messages in order, after Deliver and
// Delay for the others, and then call Loaded.
func (x *Index) Load(key, number, turn uint64) {
	g, _ := x.add(key, number)
	if g.waiting.n == 1 {
		g.turn = turn
	}
	x.pack(g)
}

// Loaded finishes loading.
func (x *Index) Loaded() {
	byTurn := slices.DeleteFunc(slices.Clone(x.bySize), func(g *group) bool { return g.ring != nil })
	slices.SortFunc(byTurn, func(a, b *group) int { return cmp.Compare(a.turn, b.turn) })
	for _, g := range byTurn {
		if g.ring = x.ringOf(g); g.ring != nil {
			g.ring.append(&g.link)
		}
	}
	var holds []*hold
	for x.byAge.first != nil {
		holds = append(holds, x.byAge.first.value)
		x.byAge.remove(x.byAge.first)
	}
	slices.SortStableFunc(holds, func(a, b *hold) int { return cmp.Compare(a.since, b.since) })
	for _, h := range holds {
		x.byAge.append(&h.link)
	}
}
