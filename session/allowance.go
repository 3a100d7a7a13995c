package session

import "sync"

// The bytes that clients may add to the state through one node, during one alarm.
const (
	userAllowanceBytesMax = 4 << 20
	nodeAllowanceBytesMax = 32 << 20
)

// allowance counts the additions to the state since an alarm began. It is safe from any goroutine,
// and its zero value is ready for use.
type allowance struct {
	mu          sync.Mutex
	total       int
	byPrincipal map[string]int
	resumed     map[resumedSession]struct{}
}

type resumedSession struct{ vhost, key string }

// take counts an addition, or returns false if the user or the node has no room for it.
func (a *allowance) take(principal string, bytes int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byPrincipal[principal]+bytes > userAllowanceBytesMax || a.total+bytes > nodeAllowanceBytesMax {
		return false
	}
	if a.byPrincipal == nil {
		a.byPrincipal = map[string]int{}
	}
	a.byPrincipal[principal] += bytes
	a.total += bytes
	return true
}

// firstResume records that a client resumes an existing session, and reports whether that is the
// first time during this alarm.
func (a *allowance) firstResume(vhost, key string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := resumedSession{vhost, key}
	if _, seen := a.resumed[id]; seen {
		return false
	}
	if a.resumed == nil {
		a.resumed = map[resumedSession]struct{}{}
	}
	a.resumed[id] = struct{}{}
	return true
}

// renew forgets all additions.
func (a *allowance) renew() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.total = 0
	a.byPrincipal = nil
	a.resumed = nil
}
