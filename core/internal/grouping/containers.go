package grouping

import "container/heap"

// link makes a value a member of at most one list.
type link[T any] struct {
	next, previous *link[T]
	value          T
}

// list is a doubly linked list. The zero list is empty.
type list[T any] struct{ first, last *link[T] }

func (l *list[T]) append(x *link[T]) {
	x.previous = l.last
	if l.last == nil {
		l.first = x
	} else {
		l.last.next = x
	}
	l.last = x
}

func (l *list[T]) remove(x *link[T]) {
	if x.previous == nil {
		l.first = x.next
	} else {
		x.previous.next = x.next
	}
	if x.next == nil {
		l.last = x.previous
	} else {
		x.next.previous = x.previous
	}
	x.next = nil
	x.previous = nil
}

// ranked is a member of a ranking.
type ranked[T any] interface {
	before(T) bool
	place() *int // its index in the ranking
}

// ranking is a heap whose members know their places.
type ranking[T ranked[T]] []T

var _ heap.Interface = (*ranking[*group])(nil)

// Len implements heap.Interface.
func (r *ranking[T]) Len() int { return len(*r) }

// Less implements heap.Interface.
func (r *ranking[T]) Less(i, j int) bool { return (*r)[i].before((*r)[j]) }

// Swap implements heap.Interface.
func (r *ranking[T]) Swap(i, j int) {
	all := *r
	all[i], all[j] = all[j], all[i]
	*all[i].place() = i
	*all[j].place() = j
}

// Push implements heap.Interface.
func (r *ranking[T]) Push(x any) {
	member, _ := x.(T)
	*member.place() = len(*r)
	*r = append(*r, member)
}

// Pop implements heap.Interface.
func (r *ranking[T]) Pop() any {
	last := len(*r) - 1
	member := (*r)[last]
	clear((*r)[last:])
	*r = (*r)[:last]
	if isSparse(last, cap(*r)) {
		*r = append(ranking[T](nil), *r...)
	}
	return member
}

// isSparse reports whether a container that once had peak members should give its memory back.
func isSparse(members, peak int) bool { return peak > 64 && members < peak/32 }

// table maps the digests of keys to values. Unlike a Go map, it can shrink. It recycles a few values,
// because groups come and go with every message while the consumers keep up.
type table[T any] struct {
	of    map[uint64]*T
	peak  int
	spare []*T
}

// spares is the number of values that a table recycles.
const spares = 16

// add adds a key, and returns its value, which may be a recycled one.
func (t *table[T]) add(key uint64) (value *T) {
	if last := len(t.spare) - 1; last >= 0 {
		value = t.spare[last]
		t.spare = t.spare[:last]
	} else {
		value = new(T)
	}
	if t.of == nil {
		t.of = map[uint64]*T{}
	}
	t.of[key] = value
	t.peak = max(t.peak, len(t.of))
	return value
}

func (t *table[T]) remove(key uint64, value *T) {
	delete(t.of, key)
	if len(t.spare) < spares {
		t.spare = append(t.spare, value)
	}
}

// shrink empties the table if it is sparse, and reports whether it did. The caller then puts the values
// back, because core never iterates a map.
func (t *table[T]) shrink() bool {
	if !isSparse(len(t.of), t.peak) {
		return false
	}
	t.peak = len(t.of)
	t.of = make(map[uint64]*T, t.peak)
	return true
}
