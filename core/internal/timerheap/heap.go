package timerheap

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Timer is an object's place in the heap.
type Timer[T any] struct {
	At    int64 // the deadline, or 0; only Heap.Set changes it while the timer is scheduled
	place int   // in the heap, from 1; 0 for none

	// These break ties between equal deadlines, in this order.
	Table codec.Table
	Vhost uint32
	Rank  uint64 // orders messages
	ID    uint64

	Owner T
}

// Scheduled reports whether the timer is in a heap.
func (t *Timer[T]) Scheduled() bool { return t.place != 0 }

// IsEarliest reports whether the timer is the first of its heap.
func (t *Timer[T]) IsEarliest() bool { return t.place == 1 }

// Before orders timers by deadline, and breaks ties identically on every replica.
func (t *Timer[T]) Before(o *Timer[T]) bool {
	switch {
	case t.At != o.At:
		return t.At < o.At
	case t.Table != o.Table:
		return t.Table < o.Table
	case t.Vhost != o.Vhost:
		return t.Vhost < o.Vhost
	case t.Rank != o.Rank:
		return t.Rank < o.Rank
	}
	return t.ID < o.ID
}

// Heap is a binary heap.
type Heap[T any] struct{ heap []*Timer[T] }

// Len returns the number of timers.
func (h *Heap[T]) Len() int { return len(h.heap) }

// Earliest returns the first timer. The heap must not be empty.
func (h *Heap[T]) Earliest() *Timer[T] { return h.heap[0] }

// Has reports whether a timer is in this heap.
func (h *Heap[T]) Has(t *Timer[T]) bool {
	return t.Scheduled() && t.place <= len(h.heap) && h.heap[t.place-1] == t
}

func (h *Heap[T]) put(i int, t *Timer[T]) {
	h.heap[i] = t
	t.place = i + 1
}

// Set schedules a timer for the time at, or removes it if at is 0.
func (h *Heap[T]) Set(t *Timer[T], at int64) {
	if t.At == at && (t.place != 0) == (at != 0) {
		return
	}
	if at == 0 {
		h.remove(t)
		return
	}
	t.At = at
	if t.place == 0 {
		h.heap = append(h.heap, t)
		t.place = len(h.heap)
	}
	h.settle(t.place - 1)
}

func (h *Heap[T]) remove(t *Timer[T]) {
	if invariant.Enabled {
		invariant.Check(h.Has(t), "a timer is removed from a heap that lacks it")
	}
	i, last := t.place-1, len(h.heap)-1
	moved := h.heap[last]
	h.heap[last] = nil
	h.heap = h.heap[:last]
	t.place = 0
	t.At = 0
	if moved != t {
		h.put(i, moved)
		h.settle(i)
	}
}

// settle restores the heap order for the timer at index i.
func (h *Heap[T]) settle(i int) {
	t := h.heap[i]
	for i > 0 && t.Before(h.heap[(i-1)/2]) {
		h.put(i, h.heap[(i-1)/2])
		i = (i - 1) / 2
	}
	for {
		child := 2*i + 1
		if child >= len(h.heap) {
			break
		}
		if child+1 < len(h.heap) && h.heap[child+1].Before(h.heap[child]) {
			child++
		}
		if !h.heap[child].Before(t) {
			break
		}
		h.put(i, h.heap[child])
		i = child
	}
	h.put(i, t)
}

// Second returns the deadline that follows the earliest one, or 0.
func (h *Heap[T]) Second() int64 {
	switch len(h.heap) {
	case 0, 1:
		return 0
	case 2:
		return h.heap[1].At
	}
	return min(h.heap[1].At, h.heap[2].At)
}

// EachDue visits the timers that are due at now, in the order of the heap's tree.
func (h *Heap[T]) EachDue(now int64, visit func(*Timer[T])) { h.eachDueFrom(0, now, visit) }

func (h *Heap[T]) eachDueFrom(i int, now int64, visit func(*Timer[T])) {
	if i < len(h.heap) && h.heap[i].At <= now {
		visit(h.heap[i])
		h.eachDueFrom(2*i+1, now, visit)
		h.eachDueFrom(2*i+2, now, visit)
	}
}

// Child is a heap whose earliest timer also has a copy in a parent heap.
type Child[T any] struct {
	Heap[T]

	// Proxy represents this heap in its parent heap.
	//
	// Invariant: apart from its place, it is a copy of the earliest timer. Represent puts it into the
	// parent exactly if this heap is not empty. The caller may then postpone or withdraw it there.
	Proxy Timer[T]
}

// Represent updates the copy of the earliest timer in the parent heap.
func (h *Child[T]) Represent(parent *Heap[T]) {
	if len(h.heap) == 0 {
		parent.Set(&h.Proxy, 0)
		return
	}
	earliest, place := h.heap[0], h.Proxy.place
	h.Proxy = *earliest
	h.Proxy.place = place
	h.Proxy.At = 0 // makes Set restore the order, even if only the tie-breaking fields have changed
	parent.Set(&h.Proxy, earliest.At)
}
