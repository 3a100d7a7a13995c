package session

import "sync"

// A settlement must not take effect without the publishes that its connection sent before it. So that
// a worker can still empty its queue while publishers are blocked, its settlement admits those
// publishes, within a limit. Beyond the limit the settlement waits with them. See DESIGN.md.

// The input that one node admits while publishers are blocked.
const (
	userAdmittedBytesMax = 8 << 20
	nodeAdmittedBytesMax = 32 << 20
	// drainAdmittedBytesMax applies instead to connections that a drain is closing, whose input would be
	// lost. It leaves room for all withheld input, and for as much again in the sockets.
	drainAdmittedBytesMax = 160 << 20
)

// admissions counts the input that was admitted since publishers were blocked. It is safe from any
// goroutine, and its zero value is ready for use.
type admissions struct {
	mu     sync.Mutex
	total  int
	byUser map[string]int
}

// take counts input, or returns false if a limit was reached before.
func (a *admissions) take(user string, bytes int, closing bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	full := a.byUser[user] >= userAdmittedBytesMax || a.total >= nodeAdmittedBytesMax
	if closing {
		full = a.total >= drainAdmittedBytesMax
	}
	if full {
		return false
	}
	if a.byUser == nil {
		a.byUser = map[string]int{}
	}
	a.byUser[user] += bytes
	a.total += bytes
	return true
}

func (a *admissions) halfUsed(user string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byUser[user] >= userAdmittedBytesMax/2 || a.total >= nodeAdmittedBytesMax/2
}

func (a *admissions) renew() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.total = 0
	a.byUser = nil
}

// hasRoom reports whether the node takes so many bytes of publishes, and counts them if publishers
// are blocked.
func (in *Intake) hasRoom(bytes int) bool {
	w := in.flow.waits.Load()
	if w == nil {
		return true
	}
	m := w.budgets[in.vhost].meter
	if m != nil && !in.closing && m.reason(WorkerBytes) != "" {
		m.refusedWorker.Store(true)
		return false
	}
	// A vhost at its own limit takes none of the room that the others' workers need in an alarm.
	return (w.outage(in.vhost) == "" && (m == nil || !in.closing)) || in.flow.admissions.take(in.user, bytes, in.closing)
}

// OverBudget reports whether the client's vhost has no credit left for it.
func (in *Intake) OverBudget() bool { return in.flow.overBudget(in.vhost) != nil && !in.takesResult() }

// MayWithhold is false if Withholds is false for every publish. It is cheaper than Withholds.
func (in *Intake) MayWithhold() bool { return in.closing || in.flow.waits.Load() != nil }

// Withholds reports whether a publish has to wait. confirmed says that the client awaits its result.
func (in *Intake) Withholds(confirmed bool) bool {
	_, blocked := in.Blocked()
	return blocked || (in.closing && confirmed && !in.admitting)
}

// Admit is called for a settlement that follows withheld publishes. If the node has room for them, it
// calls process, during which no publish has to wait, and returns true.
func (in *Intake) Admit(process func()) bool {
	if in.admitting {
		return false
	}
	if in.awaitsRoom = !in.exempt && !in.hasRoom(in.withheldBytes); in.awaitsRoom {
		return false
	}
	in.admitting = true
	process()
	in.admitting = false
	return true
}

// AwaitsRoom reports whether Admit has refused input that is still withheld. The caller repeats it after a change of the Flow.
func (in *Intake) AwaitsRoom() bool { return in.awaitsRoom }

// AdmitLast is Admit for a client that disconnects. Such clients get only half of the room, because
// workers could not end an alarm without the rest.
func (in *Intake) AdmitLast(process func()) {
	if _, blocked := in.Blocked(); !blocked || in.closing || !in.flow.admissions.halfUsed(in.user) {
		in.Admit(process)
	}
}

// Exempt unblocks the client for as long as the node has room for the input that Count reports.
func (in *Intake) Exempt() { in.exempt = in.hasRoom(in.withheldBytes) }

// Count counts the input of an exempt client, and reports whether that has ended the exemption.
func (in *Intake) Count(bytes int) (ended bool) {
	if !in.exempt {
		return false
	}
	in.exempt = in.hasRoom(bytes)
	return !in.exempt
}

// BeginClose prepares for the close that ends a drain. From now on the client is exempt. But a publish
// that awaits a confirm is withheld: the confirm could not precede the close, so the client would
// resend a stored message.
func (in *Intake) BeginClose() {
	in.closing = true
	in.Exempt()
}

// Closing reports whether BeginClose was called.
func (in *Intake) Closing() bool { return in.closing }
