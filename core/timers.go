package core

// Deadlines are kept in heaps, and recomputed from an object whenever it changes. Only a Tick runs
// timers, and only a bounded number, so that a mass expiry does not stall the group. The rest stay
// due for the next Tick.

// timed is an object with a deadline.
type timed interface {
	object
	timing() *timer
	// deadline is the stamp at which something is next due, 0 for never.
	deadline() int64
	// due does the object's due work, within the limit m.dueLeft.
	due(m *Machine)
}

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

// schedule recomputes an object's deadline and updates its timer.
func (m *Machine) schedule(o timed) {
	at := int64(0)
	if !o.state().gone {
		at = o.deadline()
	}
	m.timersOf(o).set(o.timing(), at)
}

// timersOf returns the heap for an object's timer. Sessions and channels have their own, because
// their timers requeue deliveries.
func (m *Machine) timersOf(o timed) *timers {
	if t := o.timing().table; t == tableSession || t == tableChannel {
		return &m.returns
	}
	return &m.timers
}

// NextDeadline returns the time (Unix ms) at which a Tick is due, or 0. A fenced group has no
// deadline, because it ignores Ticks.
func (m *Machine) NextDeadline() int64 {
	if m.link.Fence.Fenced {
		return 0
	}
	if len(m.draining)+len(m.behind) > 0 {
		return 1
	}
	at := m.link.Fence.Drain
	for _, h := range []*timers{&m.returns, &m.timers} {
		if len(h.heap) > 0 && (at == 0 || h.heap[0].at < at) {
			at = h.heap[0].at
		}
	}
	return at
}

// nextDue returns the next due object of a heap. It returns nil if there is none, if the entry's
// work budget is spent, or if timers must wait for deferred work.
func (m *Machine) nextDue(h *timers) timed {
	due := len(h.heap) > 0 && h.heap[0].at <= m.header.Stamp
	spent := m.dueLeft <= 0 || m.sliceSpent() || m.commandSpent()
	if !due || spent || m.timerHolds > 0 {
		return nil
	}
	m.dueLeft--
	return h.heap[0].owner
}

// applyTick runs the due timers. It requeues all due deliveries before it delivers any, so that
// they are redelivered in queue order.
func (m *Machine) applyTick() {
	m.drained()
	m.begin()
	for o := m.nextDue(&m.returns); o != nil; o = m.nextDue(&m.returns) {
		m.cascade = 0
		o.due(m)
		m.schedule(o)
	}
	m.serve()
	for o := m.nextDue(&m.timers); o != nil; o = m.nextDue(&m.timers) {
		m.begin()
		o.due(m)
		m.serve()
		m.schedule(o)
	}
	m.drain()
	m.workOff()
}
