package session

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"
)

// blockedBytesMax limits the bytes that all endpoints of a node buffer for blocked publishers.
const blockedBytesMax = 64 << 20

// Flow tells a node's endpoints whether publishers are blocked, in all vhosts or in some. An
// endpoint buffers a blocked publish without confirming it, and notifies the client as far as its
// protocol allows. Operations that free space continue. Flow is safe from any goroutine, and its
// zero value blocks nobody.
type Flow struct {
	waits   atomic.Pointer[waits] // nil if no client is blocked or delayed
	blocked atomic.Int64          // bytes that endpoints buffer for blocked publishers

	mu          sync.Mutex        // guards changes, and the next two fields
	meters      map[string]*meter // by vhost
	usualCredit Credit

	allowance  allowance // of the current alarm
	admissions admissions
}

// waits holds the reasons why publishers are blocked. It is immutable once stored in a Flow.
type waits struct {
	all    string            // the reason that blocks every vhost, or ""
	vhosts map[string]string // reasons that block a single vhost, by vhost
	alarms map[string]string // alarms on the nodes of a vhost's Raft group, by vhost

	budgets map[string]exhausted // by vhost
	delayed map[string]bool      // see SetDelayed
}

// Blocked reports whether the publishers of a vhost have to wait, and why ("low on disk", in
// RabbitMQ's words).
func (f *Flow) Blocked(vhost string) (reason string, yes bool) {
	if w := f.waits.Load(); w != nil {
		reason = cmp.Or(w.outage(vhost), w.budgets[vhost].reason)
	}
	return reason, reason != ""
}

// outage returns the reason that blocks a vhost whatever its budget, or "".
func (w *waits) outage(vhost string) string { return cmp.Or(w.all, w.vhosts[vhost], w.alarms[vhost]) }

// alarm returns the reason of the memory or disk alarm that applies to a vhost, or "". Unlike
// Blocked, it ignores a wait for the standby.
func (f *Flow) alarm(vhost string) string {
	w := f.waits.Load()
	if w == nil {
		return ""
	}
	return cmp.Or(w.all, w.alarms[vhost])
}

// All returns the reason that blocks the publishers of every vhost, or "" if there is none.
func (f *Flow) All() string {
	if w := f.waits.Load(); w != nil {
		return w.all
	}
	return ""
}

// Vhosts returns the number of vhosts whose publishers are blocked individually, by SetVhosts.
func (f *Flow) Vhosts() int {
	if w := f.waits.Load(); w != nil {
		return len(w.vhosts)
	}
	return 0
}

// SetAll blocks the publishers of every vhost. An empty reason lifts that block.
func (f *Flow) SetAll(reason string) { f.change(func(w *waits) { w.all = reason }) }

// SetVhosts replaces the set of individually blocked vhosts. reasons is keyed by vhost, and the
// Flow takes ownership of it.
func (f *Flow) SetVhosts(reasons map[string]string) { f.change(func(w *waits) { w.vhosts = reasons }) }

// SetAlarmed replaces the set of vhosts whose publishers are blocked because a node with one of
// their replicas has a resource alarm. Flow.Vhosts does not count them.
func (f *Flow) SetAlarmed(reasons map[string]string) { f.change(func(w *waits) { w.alarms = reasons }) }

// change calls set on a copy of the reasons for blocking publishers. If that changes them, it
// stores the copy and calls the watchers.
func (f *Flow) change(set func(*waits)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was := waits{}
	if w := f.waits.Load(); w != nil {
		was = *w
	}
	next := was
	set(&next)
	sameReasons := next.all == was.all && maps.Equal(next.vhosts, was.vhosts) && maps.Equal(next.alarms, was.alarms)
	concernsAll := !sameReasons || !maps.Equal(next.delayed, was.delayed)
	if !concernsAll && maps.Equal(next.budgets, was.budgets) {
		return
	}
	if concernsAll && next.all == "" && len(next.alarms) == 0 {
		f.allowance.renew()
		f.admissions.renew()
	}
	if next.all == "" && len(next.vhosts)+len(next.alarms)+len(next.delayed)+len(next.budgets) == 0 {
		f.waits.Store(nil)
	} else {
		f.waits.Store(&next)
	}
	for vhost, m := range f.meters {
		// A vhost at its rate is blocked many times a second, which must not wake the connections of others.
		if concernsAll || next.budgets[vhost] != was.budgets[vhost] {
			m.notify()
		}
	}
}

// Watch calls changed after every change that may concern a vhost, until stop is called. changed must not block, or call
// Watch or stop.
func (f *Flow) Watch(vhost string, changed func()) (stop func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.meterOf(vhost)
	m.watchers[&changed] = struct{}{}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(m.watchers, &changed)
	}
}

// KeepBack adds to the count of bytes buffered for blocked publishers; a negative value subtracts.
// It reports whether the node's total is still below the limit.
func (f *Flow) KeepBack(bytes int) (room bool) { return f.blocked.Add(int64(bytes)) < blockedBytesMax }

// Flow returns the state of publisher blocking that this broker's endpoints obey.
func (b *Broker) Flow() *Flow { return &b.flow }
