package core

// Deadlines are kept in heaps, and recomputed from an object whenever it changes. Each vhost has its
// own heaps, and the group's heaps have the earliest timer of each vhost. In the same way, a vhost's
// heap has the earliest timer of its delayed messages. Only a Tick runs timers (timers_tick.go).

// timed is an object with a deadline.
type timed interface {
	object
	timing() *timer
	// home is the vhost that the object belongs to.
	home() *vhost
	// deadline is the stamp at which something is next due, 0 for never.
	deadline() int64
	// due does the object's due work, within the limit m.dueLeft.
	due(m *Machine)
}

func (q *queue) home() *vhost         { return q.vhost }
func (s *streamState) home() *vhost   { return s.queue.vhost }
func (x *delayed) home() *vhost       { return x.vhost }
func (x *storedMessage) home() *vhost { return x.vhost }
func (k *storedKey) home() *vhost     { return k.cache.vhost }
func (s *session) home() *vhost       { return s.vhost }
func (h *channel) home() *vhost       { return h.session.vhost }
func (w *window) home() *vhost        { return w.session.vhost }

// timer is an object's place in the heap.
type timer struct {
	at    int64
	place int // in the heap, from 1; 0 for none
	table table
	vhost uint32 // breaks ties between equal deadlines
	rank  uint64 // orders messages with equal deadlines
	id    uint64
	owner timed
}

// before orders timers by deadline, and breaks ties identically on every replica.
func (t *timer) before(o *timer) bool {
	switch {
	case t.at != o.at:
		return t.at < o.at
	case t.table != o.table:
		return t.table < o.table
	case t.vhost != o.vhost:
		return t.vhost < o.vhost
	case t.rank != o.rank:
		return t.rank < o.rank
	}
	return t.id < o.id
}

// timers is a binary heap.
type timers struct{ heap []*timer }

func (h *timers) put(i int, t *timer) {
	h.heap[i] = t
	t.place = i + 1
}

// set schedules a timer for the time at, or removes it if at is 0.
func (h *timers) set(t *timer, at int64) {
	if t.at == at && (t.place != 0) == (at != 0) {
		return
	}
	if at == 0 {
		h.remove(t)
		return
	}
	t.at = at
	if t.place == 0 {
		h.heap = append(h.heap, t)
		t.place = len(h.heap)
	}
	h.settle(t.place - 1)
}

func (h *timers) remove(t *timer) {
	i, last := t.place-1, len(h.heap)-1
	moved := h.heap[last]
	h.heap[last] = nil
	h.heap = h.heap[:last]
	t.place = 0
	t.at = 0
	if moved != t {
		h.put(i, moved)
		h.settle(i)
	}
}

// settle restores the heap order for the timer at index i.
func (h *timers) settle(i int) {
	t := h.heap[i]
	for i > 0 && t.before(h.heap[(i-1)/2]) {
		h.put(i, h.heap[(i-1)/2])
		i = (i - 1) / 2
	}
	for {
		child := 2*i + 1
		if child >= len(h.heap) {
			break
		}
		if child+1 < len(h.heap) && h.heap[child+1].before(h.heap[child]) {
			child++
		}
		if !h.heap[child].before(t) {
			break
		}
		h.put(i, h.heap[child])
		i = child
	}
	h.put(i, t)
}

// second returns the deadline that follows the earliest one, or 0.
func (h *timers) second() int64 {
	switch len(h.heap) {
	case 0, 1:
		return 0
	case 2:
		return h.heap[1].at
	}
	return min(h.heap[1].at, h.heap[2].at)
}

// eachDue visits the timers that are due at now, from index i of the heap down.
func (h *timers) eachDue(i int, now int64, visit func(*timer)) {
	if i < len(h.heap) && h.heap[i].at <= now {
		visit(h.heap[i])
		h.eachDue(2*i+1, now, visit)
		h.eachDue(2*i+2, now, visit)
	}
}

// vhostTimers is a heap of one vhost.
type vhostTimers struct {
	timers

	// first represents this heap in its parent heap.
	//
	// Invariant: apart from its place, it is a copy of the earliest timer. It is in the parent exactly
	// if this heap is not empty, except for the delays of a suspended vhost. Paused delays have a later time.
	first timer
}

// represent updates the copy of the earliest timer in the parent heap.
func (h *vhostTimers) represent(parent *timers) {
	if len(h.heap) == 0 {
		parent.set(&h.first, 0)
		return
	}
	earliest, place := h.heap[0], h.first.place
	h.first = *earliest
	h.first.place = place
	h.first.at = 0 // makes set restore the order, even if only the tie-breaking fields have changed
	parent.set(&h.first, earliest.at)
}

// representDelays passes the earliest timer of a vhost's delayed messages on to the group's heap, or
// withdraws that timer while the vhost is suspended. A move thus stops all delays at once.
func (m *Machine) representDelays(v *vhost) {
	m.openEarliestDelayed(v)
	if v.suspended() {
		v.timers.set(&v.delays.first, 0)
	} else {
		v.delays.represent(&v.timers.timers)
		if first := &v.delays.first; first.at != 0 {
			v.timers.set(first, max(first.at, v.DelaysResume))
		}
	}
	v.timers.represent(&m.timers)
}

// schedule recomputes an object's deadline and updates its timer.
func (m *Machine) schedule(o timed) {
	at := int64(0)
	if !o.state().gone {
		at = o.deadline()
	}
	if t := o.timing(); t.at != at {
		own, parent := m.timersOf(o)
		own.set(t, at)
		if t.table == tableDelayed {
			m.representDelays(o.home())
		} else {
			own.represent(parent)
		}
	}
}

// timersOf returns the heap for an object's timer, and that heap's parent. Sessions and channels have
// their own, because their timers requeue deliveries.
func (m *View) timersOf(o timed) (own *vhostTimers, parent *timers) {
	v := o.home()
	switch o.timing().table {
	case tableSession, tableChannel:
		return &v.returns, &m.returns
	case tableDelayed:
		return &v.delays, &v.timers.timers
	default:
		return &v.timers, &m.timers
	}
}

// NextDeadline returns the time (Unix ms) at which a Tick is due, or 0. A fenced group has no
// deadline, because it ignores Ticks.
func (m *View) NextDeadline() int64 { return m.nextTick(&m.link.Fence) }

// nextTick is NextDeadline for the cluster that has the given fence.
func (m *View) nextTick(f *Fence) int64 {
	if f.Fenced {
		return 0
	}
	if len(m.draining)+len(m.behind) > 0 {
		return 1
	}
	at := f.Drain
	for _, h := range []*timers{&m.returns, &m.timers} {
		if len(h.heap) > 0 && (at == 0 || h.heap[0].at < at) {
			at = h.heap[0].at
		}
	}
	if m.header.Unchecked != 0 {
		return min(at, m.header.Unchecked+shortCheckMillis)
	}
	if m.header.WatchesStalls {
		return min(at, m.header.Stamp+checkInterval(at-m.header.Stamp))
	}
	return at
}
