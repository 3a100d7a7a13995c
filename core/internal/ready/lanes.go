package ready

import (
	"math/bits"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// A lane is a list of ready messages. A queue has one, or with x-max-priority one per priority. A
// requeued message returns to its original position in its lane.
//
// A quorum queue without x-max-priority has the priorities 0 to 31, with a default of 4. Most
// messages have the default, so it is lane 0, and the other lanes are created on first use.
// Priority 5 is lane 1, 31 is lane 27, and 0 to 3 are the last lanes.
const (
	Ranks    = 32
	Unranked = 4 // a quorum queue's default priority
)

// LaneShift is the position in Ref.Flags of the eight bits that name a message's lane.
const LaneShift = 8

// Lanes is the ready messages of a queue. Most have lane 0 only.
type Lanes struct {
	zero   List
	more   []List    // lanes 1 and up
	used   [4]uint64 // a bit for each lane that has messages; unused if the queue has only one lane
	n      uint32
	Ranked bool // the lanes are a quorum queue's priorities, rotated so that the default is lane 0
}

// Len returns the number of messages.
func (l *Lanes) Len() int { return int(l.n) }

// Count returns the number of lanes, which is at least 1.
func (l *Lanes) Count() int { return len(l.more) + 1 }

// Open creates the lanes for the priorities up to limit.
func (l *Lanes) Open(limit uint8) {
	if limit > 0 {
		l.more = make([]List, limit)
	}
}

// Lane returns a lane. Changing it directly must not change its length.
func (l *Lanes) Lane(priority int) *List {
	if priority == 0 {
		return &l.zero
	}
	return &l.more[priority-1]
}

// Has reports whether there is a lane for a priority.
func (l *Lanes) Has(priority int) bool { return priority <= len(l.more) }

// Top returns the lane of the next message to deliver. The queue must have a ready message.
func (l *Lanes) Top() *List {
	if l.more == nil {
		return &l.zero
	}
	return l.Lane(l.highest())
}

func (l *Lanes) highest() int {
	if l.Ranked {
		return (bits.Len32(l.byRank()) - 1 + Ranks - Unranked) % Ranks
	}
	for i := len(l.used) - 1; i >= 0; i-- {
		if x := l.used[i]; x != 0 {
			return i*64 + bits.Len64(x) - 1
		}
	}
	return 0
}

// byRank returns a bit for each priority of a quorum queue that has ready messages.
func (l *Lanes) byRank() uint32 { return bits.RotateLeft32(uint32(l.used[0]), Unranked) }

// Bottom is the lane that an overflowing queue drops from: the lowest that has messages.
func (l *Lanes) Bottom() *List {
	if l.more == nil {
		return &l.zero
	}
	if l.Ranked {
		return l.Lane((bits.TrailingZeros32(l.byRank()) + Ranks - Unranked) % Ranks)
	}
	for i, x := range l.used {
		if x != 0 {
			return l.Lane(i*64 + bits.TrailingZeros64(x))
		}
	}
	return &l.zero
}

// Prepare creates a quorum queue's lanes if a message needs one of them.
func (l *Lanes) Prepare(lane int) {
	if l.more == nil && lane != 0 {
		l.Open(Ranks - 1)
		l.used[0] = uint64(min(l.zero.Len(), 1))
	}
}

// Push adds a message to the lane that its flags name, in the order of the numbers.
func (l *Lanes) Push(p *Pool, r Ref) {
	l.n++
	i := LaneOf(&r)
	if l.more == nil {
		if i == 0 {
			l.zero.Push(p, r)
			return
		}
		l.Prepare(i)
	}
	l.Lane(i).Push(p, r)
	l.used[i>>6] |= 1 << (i & 63)
}

// Pop takes the first message of a lane.
func (l *Lanes) Pop(p *Pool, from *List) Ref {
	if invariant.Enabled {
		invariant.Check(l.n > 0 && from.Len() > 0, "a message is taken from an empty lane")
	}
	l.n--
	r := from.Pop(p)
	if l.more != nil && from.Len() == 0 {
		i := LaneOf(&r)
		l.used[i>>6] &^= 1 << (i & 63)
	}
	return r
}

// Take takes a message from wherever it is; false if it is not there.
func (l *Lanes) Take(p *Pool, number uint64) (Ref, bool) {
	for i := range l.Count() {
		lane := l.Lane(i)
		r, ok := lane.Take(p, number)
		if !ok {
			continue
		}
		l.n--
		if l.more != nil && lane.Len() == 0 {
			l.used[i>>6] &^= 1 << (i & 63)
		}
		return r, true
	}
	return Ref{}, false
}

// Each visits the messages lane by lane.
func (l *Lanes) Each(visit func(Ref)) {
	l.zero.Each(visit)
	for i := range l.more {
		l.more[i].Each(visit)
	}
}

// delivering yields the lanes that may have messages, in the order of delivery.
func (l *Lanes) delivering(yield func(int, *List) bool) {
	if l.more == nil {
		yield(0, &l.zero)
		return
	}
	for rest := *l; rest.used != [4]uint64{}; {
		i := rest.highest()
		rest.used[i>>6] &^= 1 << (i & 63)
		if !yield(i, l.Lane(i)) {
			return
		}
	}
}

// InOrder visits the messages in the order of delivery.
func (l *Lanes) InOrder(visit func(Ref)) {
	for _, lane := range l.delivering {
		lane.Each(visit)
	}
}

// Part returns up to limit messages in delivery order, starting at position from.
func (l *Lanes) Part(from, limit int) (refs []Ref) {
	for _, lane := range l.delivering {
		if len(refs) >= limit {
			break
		}
		refs = append(refs, lane.Part(from, limit-len(refs))...)
		from = max(0, from-lane.Len())
	}
	return refs
}

// After returns up to limit messages in delivery order. In each lane, they follow the number that last returns.
func (l *Lanes) After(last func(lane int) uint64, limit int) (refs []Ref) {
	for i, lane := range l.delivering {
		if len(refs) >= limit {
			break
		}
		refs = lane.AppendAfter(refs, last(i), limit)
	}
	return refs
}

// Consistent reports whether exactly the lanes with messages are marked as used. It is for audits.
func (l *Lanes) Consistent() bool {
	for i := 0; l.more != nil && i < l.Count(); i++ {
		if marked := l.used[i>>6]>>(i&63)&1 == 1; marked != (l.Lane(i).Len() > 0) {
			return false
		}
	}
	return true
}

// Detach removes all messages, and passes each non-empty lane's list to the callback.
func (l *Lanes) Detach(to func(lane int, all List, last uint32)) {
	for i := range l.Count() {
		if from := l.Lane(i); from.Len() > 0 {
			all, last := from.Detach()
			to(i, all, last)
		}
	}
	l.n = 0
	l.used = [4]uint64{}
}

// Clear removes all messages.
func (l *Lanes) Clear(p *Pool) {
	l.zero.Clear(p)
	for i := range l.more {
		l.more[i].Clear(p)
	}
	l.n = 0
	l.used = [4]uint64{}
}

// Exact makes the next checkpoint rewrite each lane's first chunk if its row may still list
// consumed messages. It reports whether there is such a chunk.
func (l *Lanes) Exact() bool {
	some := l.zero.Exact()
	for i := range l.more {
		some = l.more[i].Exact() || some
	}
	return some
}

// Firsts returns the number of the first message in each lane except lane 0, for the queue's row.
func (l *Lanes) Firsts(dst []uint64) []uint64 {
	dst = dst[:0]
	for i := range l.more {
		dst = append(dst, l.more[i].First())
	}
	return dst
}

// Loaded finishes loading. It returns false if the lanes' first messages disagree with the queue's
// row.
func (l *Lanes) Loaded(p *Pool, first uint64, firsts []uint64) bool {
	if len(firsts) != len(l.more) {
		return false
	}
	l.zero.Loaded(p, first)
	l.n = uint32(l.zero.Len())
	good := l.zero.First() == first
	if l.n > 0 {
		l.used[0] = 1
	}
	for i := range l.more {
		x := &l.more[i]
		x.Loaded(p, firsts[i])
		good = good && x.First() == firsts[i]
		l.n += uint32(x.Len())
		if x.Len() > 0 {
			l.used[(i+1)>>6] |= 1 << ((i + 1) & 63)
		}
	}
	return good
}

// LaneOf is the lane of a message.
func LaneOf(r *Ref) int { return int(uint8(r.Flags >> LaneShift)) }

// Heads visits the first message of each lane.
func (l *Lanes) Heads(visit func(Ref)) {
	if l.zero.Len() > 0 {
		visit(l.zero.Head())
	}
	for i := range l.more {
		if x := &l.more[i]; x.Len() > 0 {
			visit(x.Head())
		}
	}
}
