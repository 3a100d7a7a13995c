package core

import "github.com/understudy-mq/understudy/core/internal/timerheap"

// Deadlines are kept in heaps, and recomputed from an object whenever it changes. Each vhost has its
// own heaps, and the group's heaps have the earliest timer of each vhost. In the same way, a vhost's
// heap has the earliest timer of its delayed messages. Only a Tick runs timers (timers_tick.go).

type (
	timer       = timerheap.Timer[timed]
	timers      = timerheap.Heap[timed]
	vhostTimers = timerheap.Child[timed]
)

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

// representDelays passes the earliest timer of a vhost's delayed messages on to the group's heap, or
// withdraws that timer while the vhost is suspended. A move thus stops all delays at once.
func (m *Machine) representDelays(v *vhost) {
	m.openEarliestDelayed(v)
	if v.suspended() {
		v.timers.Set(&v.delays.Proxy, 0)
	} else {
		v.delays.Represent(&v.timers.Heap)
		if first := &v.delays.Proxy; first.At != 0 {
			v.timers.Set(first, max(first.At, v.DelaysResume))
		}
	}
	v.timers.Represent(&m.timers)
}

// schedule recomputes an object's deadline and updates its timer.
func (m *Machine) schedule(o timed) {
	at := int64(0)
	if !o.state().gone {
		at = o.deadline()
	}
	if t := o.timing(); t.At != at {
		own, parent := m.timersOf(o)
		own.Set(t, at)
		if t.Table == tableDelayed {
			m.representDelays(o.home())
		} else {
			own.Represent(parent)
		}
	}
}

// timersOf returns the heap for an object's timer, and that heap's parent. Sessions and channels have
// their own, because their timers requeue deliveries.
func (m *View) timersOf(o timed) (own *vhostTimers, parent *timers) {
	v := o.home()
	switch o.timing().Table {
	case tableSession, tableChannel:
		return &v.returns, &m.returns
	case tableDelayed:
		return &v.delays, &v.timers.Heap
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
		if h.Len() > 0 && (at == 0 || h.Earliest().At < at) {
			at = h.Earliest().At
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
