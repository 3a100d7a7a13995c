package core

import (
	"reflect"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/groupkey"
)

// DigestOfKey returns the digest by which a queue knows the key of a message group.
func DigestOfKey(key []byte, ok bool) uint64 { return groupkey.Digest(key, ok) }

// NewFrugal returns a Machine that frees at most two purged messages per entry, so that small
// purges take many entries.
func NewFrugal(group uint64) *Machine {
	m := New(group)
	m.bounds.clears = 2
	m.bounds.unpacked = 2
	m.bounds.pile = -1
	return m
}

// NewNarrow makes a Machine with very low bounds of everything, so that small tests meet them.
func NewNarrow(group uint64) *Machine {
	m := New(group)
	m.bounds = bounds{queues: 12, exchanges: 13, bindings: 30, consumers: 4, copies: 2, windowIDs: 300, groupIDs: 600, numbering: 3,
		tombstones: 3, clears: 2, dues: 3, unread: 2, trims: 2, cascades: 4, traced: 9, inFlight: 10, sessionConsumers: 6, transacted: 8}
	m.bounds.exchangeKeys = 3
	m.bounds.retained = 3
	m.budget.spread = 6
	return m
}

// NewPausing makes a Machine in which a few dead letters are a backlog.
func NewPausing(group uint64) *Machine {
	m := New(group)
	m.bounds.pile = 60
	m.bounds.unread = 10
	m.bounds.dues = 50
	m.bounds.trims = 2
	return m
}

// Untraced wraps a constructor so that its state machines trace no messages.
func Untraced(make func(group uint64) *Machine) func(group uint64) *Machine {
	return func(group uint64) *Machine {
		m := make(group)
		m.bounds.traced = 0
		return m
	}
}

// CascadeMost limits how many of its own dead letters one command may dead-letter again.
var CascadeMost = ourBounds.cascades

// NewThrifty makes a Machine with a tiny work budget per entry, so that small tests see work that
// takes many entries.
func NewThrifty(group uint64) *Machine {
	m := New(group)
	m.budget.slice = 600
	m.budget.command = m.budget.message + 900
	m.budget.free = 0
	m.budget.burst = 1000
	return m
}

// NewSlicing makes a Machine that spreads the teardown of even small objects over many entries.
func NewSlicing(group uint64) *Machine {
	m := New(group)
	m.budget.slice, m.budget.teardown = 600, 1500
	m.bounds.unpacked = 0
	return m
}

// NewFanningOut makes a Machine in which a publish to 50 queues exceeds the work limit, and a slice
// enqueues it in about ten.
func NewFanningOut(group uint64) *Machine {
	m := New(group)
	m.budget.message = 2000
	m.budget.teardown = 2000
	m.budget.slice = 500
	return m
}

// NewSliced returns a constructor of state machines with the given work budget per entry, and the
// given limit on a named session's unsettled deliveries.
func NewSliced(steps, inFlight int) func(group uint64) *Machine {
	return func(group uint64) *Machine {
		m := New(group)
		m.budget.slice = steps
		m.budget.teardown = steps
		m.bounds.inFlight = inFlight
		return m
	}
}

// Defers reports whether any vhost has deferred commands or tasks.
func Defers(m *Machine) bool { return len(m.behind) > 0 }

// TaskKinds is the number of kinds of deferred teardown work.
const TaskKinds = int(taskKinds) - 1

// Tasks returns the kinds of deferred teardown work that are unfinished.
func Tasks(m *Machine) (kinds []int) {
	for _, v := range m.behind {
		v.eachDeferred(func(x *deferredCommand) {
			if x.Kind != taskNone {
				kinds = append(kinds, int(x.Kind))
			}
		})
	}
	return kinds
}

// The limits of a session.
var InFlightMax, SessionConsumersMax, TransactedMax = ourBounds.inFlight, ourBounds.sessionConsumers, ourBounds.transacted

// StretchMessagesMax is the most messages by which a best-effort subscriber's queue may exceed its limit.
const StretchMessagesMax = stretchMessagesMax

// StepsMax is 50 ms of apply, at the 10 ns per step that BenchmarkStep checks.
const StepsMax = 5_000_000

// Census counts the objects whose creation and deletion cause events, by kind, such as "queue". The
// kind is the first word of the event's routing key.
func Census(m *Machine) map[string]int {
	n := map[string]int{}
	for _, v := range m.vhosts {
		n["queue"] += v.queues.len() - v.replies
		n["exchange"] += len(v.exchanges)
		n["binding"] += len(v.bindings)
		for _, c := range v.consumer {
			if !isReplies(c.queue.Name) {
				n["consumer"]++
			}
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			if !h.Dead && s.hasChannelEvents() {
				n["channel"]++
			}
		}
	})
	return n
}

// TableBytes estimates the memory of the state by kind of row, such as "queue", and of the "messages".
func TableBytes(m *Machine) map[string]int {
	const rowOverhead, referenceBytes = 200, 24
	references, _ := m.Live(0, 1<<40)
	bytes := map[string]int{"messages": references * referenceBytes}
	var c codec.Coder
	m.each(func(o object) {
		table := reflect.TypeOf(o).Elem().Name()
		if s, ok := o.(*session); ok && !s.named() {
			table = "anonymous session"
		}
		c = codec.Coder{Encoding: true, Buf: c.Buf[:0]}
		o.code(&c)
		if table == "remarks" && len(c.Buf) < 32 {
			table = "counts of returns"
		}
		bytes[table] += rowOverhead + len(c.Buf)
	})
	return bytes
}

// FingerprintWithout returns the fingerprint without the bookkeeping of any command: a node's count
// of batches, and the work that is charged to vhosts.
func FingerprintWithout(m *Machine, node uint64) uint64 {
	sum := m.fingerprint - m.node(node).hash
	h := m.header
	h.Unchecked = 0 // any batch asks for a Tick
	sum += m.rowHash(&h) - m.header.hash
	for _, v := range m.vhosts {
		busy := v.Busy
		v.Busy = 0
		sum += m.rowHash(v) - v.hash
		v.Busy = busy
		m.rowHash(v) // restores the row's weight
	}
	return sum
}

func (m *Machine) KeepsOffsets(kind string) bool {
	return new(vhost).keepsOffsets(&m.context, kind)
}
