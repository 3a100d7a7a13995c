package core

import (
	"cmp"
	"container/heap"

	"github.com/cespare/xxhash/v2"
)

// roomAfter subtracts the cost of removing bindings from room, the remaining work budget. It stops
// once the result is negative, so only the sign of a negative result is the same on every replica.
func roomAfter(room int, lists ...[]*binding) int {
	for _, list := range lists {
		for i := 0; i < len(list) && room >= 0; i++ {
			room -= stepsItem + len(list[i].Key) + len(list[i].Arguments)
		}
	}
	return room
}

// unbinding is a heap of the bindings that a teardown has yet to remove from one queue or exchange.
// Their lists have no order, but every replica must remove the same ones in each slice. The heap is
// a cache: after a restart it is made again, and yields the same order.
type unbinding struct {
	of   object
	list []hashedBinding
}

type hashedBinding struct {
	order uint64
	*binding
}

// newUnbinding orders the bindings of a queue or exchange for removal, incoming ones first. An
// auto-delete exchange is deleted with its last outgoing binding, which would remove all incoming
// ones at once.
func newUnbinding(of object, to, from []*binding) *unbinding {
	u := &unbinding{of: of, list: make([]hashedBinding, 0, len(to)+len(from))}
	for i, list := range [][]*binding{to, from} {
		for _, b := range list {
			u.list = append(u.list, hashedBinding{uint64(i)<<63 | xxhash.Sum64String(b.identity)>>1, b})
		}
	}
	heap.Init(u)
	return u
}

func (u *unbinding) Len() int      { return len(u.list) }
func (u *unbinding) Swap(i, j int) { u.list[i], u.list[j] = u.list[j], u.list[i] }
func (u *unbinding) Push(x any)    { u.list = append(u.list, x.(hashedBinding)) }

func (u *unbinding) Less(i, j int) bool {
	a, b := u.list[i], u.list[j]
	return a.order < b.order || (a.order == b.order && cmp.Less(a.identity, b.identity))
}

func (u *unbinding) Pop() any {
	last := u.list[len(u.list)-1]
	u.list = u.list[:len(u.list)-1]
	return last.binding
}

// unbindSlice reports whether the bindings to and from a queue or exchange are few enough to be
// deleted with it. If not, it removes as many as the work budget allows.
func (m *Machine) unbindSlice(v *vhost, of object, to, from []*binding) (few bool) {
	if roomAfter(m.budget.slice/2, to, from) >= 0 {
		return true
	}
	if v.unbinding == nil || v.unbinding.of != of {
		v.unbinding = newUnbinding(of, to, from)
	}
	for v.unbinding.Len() > 0 && !m.sliceSpent() {
		if b := heap.Pop(v.unbinding).(*binding); !b.gone {
			m.removeBinding(v, b)
		}
	}
	m.deleteDoomed(v)
	return false
}
