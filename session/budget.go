package session

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/understudy-mq/understudy/internal/task"
)

// A node grants each vhost credit, and renews it several times a second. Publishes use it up, so a vhost's publishers
// wait at its limit even if they are much faster than the renewals.

const (
	// WorkerBytes is how far workers may publish beyond their vhost's credit. They must store a result before they settle
	// its job, and only that frees the job's bytes.
	WorkerBytes = 8 << 20
	// connectWaitMax is how long a connection waits for its turn. Clients' handshakes time out after about 10 seconds.
	connectWaitMax = 5 * time.Second
	// meterIdle is the time after which the meter of a vhost without connections is dropped.
	meterIdle = 10 * time.Minute
)

// Credit is what a vhost's clients at this node may use until the next grant. Its zero value limits nothing.
type Credit struct {
	// Bytes may be negative. It applies only with a BytesReason, which blocked clients receive.
	Bytes       int64
	BytesReason string
	// Messages applies only with a MessagesReason.
	Messages       int64
	MessagesReason string
	// Connections is their rate for each second, if LimitsConnections is set.
	Connections       int64
	LimitsConnections bool
}

// Spent is what a vhost's clients at this node have published.
type Spent struct {
	Bytes    int64 // since the last grant
	Messages int64 // since the last grant; counted only while the messages are limited
}

// meter counts a vhost's publishes against its credit.
type meter struct {
	flow  *Flow
	vhost string

	credit          atomic.Pointer[Credit] // never nil
	bytes, messages atomic.Int64           // spent since the credit was granted
	withheld        atomic.Int64           // this vhost's part of Flow.blocked
	refusedWorker   atomic.Bool            // a settlement waits for room since the last grant

	// Flow.mu guards the rest.
	connections *rate.Limiter
	watchers    map[*func()]struct{}
	used        time.Time
}

// meterOf returns a vhost's meter. The caller holds f.mu.
func (f *Flow) meterOf(vhost string) *meter {
	m := f.meters[vhost]
	if m == nil {
		m = &meter{flow: f, vhost: vhost, connections: rate.NewLimiter(rate.Inf, 0), watchers: map[*func()]struct{}{}}
		m.credit.Store(new(f.usualCredit))
		if f.meters == nil {
			f.meters = map[string]*meter{}
		}
		f.meters[vhost] = m
	}
	m.used = time.Now()
	return m
}

func (f *Flow) meter(vhost string) *meter {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.meterOf(vhost)
}

// reason returns why the vhost's publishers wait, or "". Workers may go on for slack bytes.
func (m *meter) reason(slack int64) string {
	switch c := m.credit.Load(); {
	case c.BytesReason != "" && m.bytes.Load()-slack >= c.Bytes:
		return c.BytesReason
	case c.MessagesReason != "" && m.messages.Load() >= c.Messages:
		return c.MessagesReason
	}
	return ""
}

// countMessage is on every publish's way, so it writes to shared memory only under a limit. m may be nil.
func (m *meter) countMessage() {
	if m != nil && m.credit.Load().MessagesReason != "" {
		m.messages.Add(1)
		m.blockIfUsedUp()
	}
}

// countBytes counts submitted publishes. m may be nil.
func (m *meter) countBytes(bytes int) {
	if m != nil {
		m.bytes.Add(int64(bytes))
		m.blockIfUsedUp()
	}
}

// keepBack is Flow.KeepBack for a vhost's share, which is as much as it leaves to the others. If one vhost took all the room,
// the settlements of the others' workers would stay unread behind their first withheld publish. m may be nil.
func (m *meter) keepBack(bytes int) (room bool) {
	return m == nil || m.withheld.Add(int64(bytes)) < blockedBytesMax-m.flow.blocked.Load()
}

func (m *meter) blockIfUsedUp() {
	f := m.flow
	if m.reason(0) == "" || f.overBudget(m.vhost) != nil {
		return
	}
	f.change(func(w *waits) {
		if reason := m.reason(0); reason != "" { // a grant may have come between
			blocked := map[string]exhausted{m.vhost: {m, reason}}
			maps.Copy(blocked, w.budgets)
			w.budgets = blocked
		}
	})
}

// exhausted is a vhost without credit.
type exhausted struct {
	meter  *meter
	reason string
}

// overBudget returns the meter of a vhost that is blocked for lack of credit, or nil.
func (f *Flow) overBudget(vhost string) *meter {
	if w := f.waits.Load(); w != nil {
		return w.budgets[vhost].meter
	}
	return nil
}

// Spent returns what was published since the last grant, for the vhosts that have published.
func (f *Flow) Spent() map[string]Spent {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := map[string]Spent{}
	for vhost, m := range f.meters {
		if s := (Spent{m.bytes.Load(), m.messages.Load()}); s != (Spent{}) {
			all[vhost] = s
		}
	}
	return all
}

// Grant replaces all credits, and reports whether any vhost has none left. Vhosts that credits does not list get the
// usual one. counted is the result of Spent on which the credits are based; later publishes count against them.
func (f *Flow) Grant(credits map[string]Credit, usual Credit, counted map[string]Spent) (blocks bool) {
	f.change(func(w *waits) {
		f.usualCredit = usual
		for vhost := range credits {
			f.meterOf(vhost)
		}
		w.budgets = map[string]exhausted{}
		for vhost, m := range f.meters {
			if len(m.watchers) == 0 && time.Since(m.used) > meterIdle {
				delete(f.meters, vhost)
				continue
			}
			credit, listed := credits[vhost]
			if !listed {
				credit = usual
			}
			m.renew(credit, counted[vhost])
			if reason := m.reason(0); reason != "" {
				w.budgets[vhost] = exhausted{m, reason}
			}
			if m.reason(WorkerBytes) == "" && m.refusedWorker.Swap(false) { // only its settlement may end the block
				m.notify()
			}
		}
		blocks = len(w.budgets) > 0
	})
	return blocks
}

// notify calls the watchers. The caller holds Flow.mu.
func (m *meter) notify() {
	for changed := range m.watchers {
		(*changed)()
	}
}

func (m *meter) renew(c Credit, counted Spent) {
	m.bytes.Add(-counted.Bytes)
	m.messages.Add(-counted.Messages)
	if *m.credit.Load() != c {
		m.credit.Store(new(c))
	}
	limit, burst := rate.Inf, 0
	if c.LimitsConnections {
		limit, burst = rate.Limit(c.Connections), int(c.Connections)
	}
	if m.connections.Limit() != limit {
		m.connections = rate.NewLimiter(limit, burst)
	}
}

// awaitTurn delays a new connection until its vhost's rate allows it.
func (f *Flow) awaitTurn(ctx context.Context, vhost string) error {
	var turn *rate.Reservation
	f.mu.Lock()
	if m := f.meters[vhost]; m != nil { // a name that is no vhost's gets no meter
		turn = m.connections.Reserve()
	}
	f.mu.Unlock()
	if turn == nil {
		return nil
	}
	if wait := turn.Delay(); wait == 0 || (wait <= connectWaitMax && task.Sleep(ctx, wait)) {
		return nil
	}
	turn.Cancel()
	return unavailable(fmt.Errorf("vhost '%s' is at its limit max-connection-rate: try again later", vhost))
}
