package core

import (
	"math/bits"

	"github.com/understudy-mq/understudy/core/internal/ready"
)

// A lane is a list of ready messages. A queue has one, or with x-max-priority one per priority. A
// requeued message returns to its original position in its lane.
//
// A quorum queue without x-max-priority has the priorities 0 to 31, with a default of 4. Most
// messages have the default, so it is lane 0, and the other lanes are created on first use.
// Priority 5 is lane 1, 31 is lane 27, and 0 to 3 are the last lanes.
const (
	ranks    = 32
	unranked = 4 // a quorum queue's default priority
)

// laneOf returns the lane for a message's priority.
func (q *queue) laneOf(x rank) uint32 {
	switch {
	case !q.set.ranked:
		return uint32(min(x.priority, q.set.maxPriority))
	case x.priority == 0 && !x.lowest:
		return 0
	}
	return (min(uint32(x.priority), ranks-1) + ranks - unranked) % ranks
}

// lanes is the ready messages of a queue. Most have lane 0 only.
type lanes struct {
	zero   ready.List
	more   []ready.List // lanes 1 and up
	used   [4]uint64    // a bit for each lane that has messages; unused if the queue has only one lane
	n      uint32
	ranked bool // the lanes are a quorum queue's priorities, rotated so that the default is lane 0
}

func (l *lanes) len() int { return int(l.n) }

// open creates the lanes for the priorities up to limit.
func (l *lanes) open(limit uint8) {
	if limit > 0 {
		l.more = make([]ready.List, limit)
	}
}

func (l *lanes) lane(priority int) *ready.List {
	if priority == 0 {
		return &l.zero
	}
	return &l.more[priority-1]
}

// has reports whether there is a lane for a priority.
func (l *lanes) has(priority int) bool { return priority <= len(l.more) }

// top returns the lane of the next message to deliver. The queue must have a ready message.
func (l *lanes) top() *ready.List {
	if l.more == nil {
		return &l.zero
	}
	return l.lane(l.highest())
}

func (l *lanes) highest() int {
	if l.ranked {
		return (bits.Len32(l.byRank()) - 1 + ranks - unranked) % ranks
	}
	for i := len(l.used) - 1; i >= 0; i-- {
		if x := l.used[i]; x != 0 {
			return i*64 + bits.Len64(x) - 1
		}
	}
	return 0
}

// byRank returns a bit for each priority of a quorum queue that has ready messages.
func (l *lanes) byRank() uint32 { return bits.RotateLeft32(uint32(l.used[0]), unranked) }

// bottom is the lane that an overflowing queue drops from: the lowest that has messages.
func (l *lanes) bottom() *ready.List {
	if l.more == nil {
		return &l.zero
	}
	if l.ranked {
		return l.lane((bits.TrailingZeros32(l.byRank()) + ranks - unranked) % ranks)
	}
	for i, x := range l.used {
		if x != 0 {
			return l.lane(i*64 + bits.TrailingZeros64(x))
		}
	}
	return &l.zero
}

// prepare creates a quorum queue's lanes if a message needs one of them.
func (l *lanes) prepare(lane int) {
	if l.more == nil && lane != 0 {
		l.open(ranks - 1)
		l.used[0] = uint64(min(l.zero.Len(), 1))
	}
}

func (l *lanes) push(p *ready.Pool, r ready.Ref) {
	l.n++
	i := priorityOf(&r)
	if l.more == nil {
		if i == 0 {
			l.zero.Push(p, r)
			return
		}
		l.prepare(i)
	}
	l.lane(i).Push(p, r)
	l.used[i>>6] |= 1 << (i & 63)
}

// pop takes the first message of a lane.
func (l *lanes) pop(p *ready.Pool, from *ready.List) ready.Ref {
	l.n--
	r := from.Pop(p)
	if l.more != nil && from.Len() == 0 {
		i := priorityOf(&r)
		l.used[i>>6] &^= 1 << (i & 63)
	}
	return r
}

// take takes a message from wherever it is; false if it is not there.
func (l *lanes) take(p *ready.Pool, number uint64) (ready.Ref, bool) {
	for i := range len(l.more) + 1 {
		lane := l.lane(i)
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
	return ready.Ref{}, false
}

// each visits the messages lane by lane.
func (l *lanes) each(visit func(ready.Ref)) {
	l.zero.Each(visit)
	for i := range l.more {
		l.more[i].Each(visit)
	}
}

// part returns up to limit messages in delivery order, starting at position from.
func (l *lanes) part(from, limit int) (refs []ready.Ref) {
	if l.more == nil {
		return l.zero.Part(from, limit)
	}
	for rest := *l; rest.used != [4]uint64{} && len(refs) < limit; {
		i := rest.highest()
		rest.used[i>>6] &^= 1 << (i & 63)
		refs = append(refs, l.lane(i).Part(from, limit-len(refs))...)
		from = max(0, from-l.lane(i).Len())
	}
	return refs
}

// detach removes all messages, and passes each non-empty lane's list to the callback.
func (l *lanes) detach(to func(lane int, all ready.List, last uint32)) {
	for i := range len(l.more) + 1 {
		if from := l.lane(i); from.Len() > 0 {
			all, last := from.Detach()
			to(i, all, last)
		}
	}
	l.n = 0
	l.used = [4]uint64{}
}

func (l *lanes) clear(p *ready.Pool) {
	l.zero.Clear(p)
	for i := range l.more {
		l.more[i].Clear(p)
	}
	l.n = 0
	l.used = [4]uint64{}
}

// exact makes the next checkpoint rewrite each lane's first chunk if its row may still list
// consumed messages. It reports whether there is such a chunk.
func (l *lanes) exact() bool {
	some := l.zero.Exact()
	for i := range l.more {
		some = l.more[i].Exact() || some
	}
	return some
}

// firsts returns the number of the first message in each lane except lane 0, for the queue's row.
func (l *lanes) firsts(dst []uint64) []uint64 {
	dst = dst[:0]
	for i := range l.more {
		dst = append(dst, l.more[i].First())
	}
	return dst
}

// loaded finishes loading. It returns false if the lanes' first messages disagree with the queue's
// row.
func (l *lanes) loaded(p *ready.Pool, first uint64, firsts []uint64) bool {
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

// priorityOf is the lane of a message.
func priorityOf(r *ready.Ref) int { return int(r.Flags >> priorityShift & priorityMax) }

// heads visits the first message of each lane.
func (l *lanes) heads(visit func(ready.Ref)) {
	if l.zero.Len() > 0 {
		visit(l.zero.Head())
	}
	for i := range l.more {
		if x := &l.more[i]; x.Len() > 0 {
			visit(x.Head())
		}
	}
}
