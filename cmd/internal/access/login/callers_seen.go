package login

import (
	"sync"
	"time"
)

const (
	seenInterval = time.Minute
	seenMax      = 4096 // callers that are remembered
)

// seenCallers thins out the audit lines for external callers of the admin API, who log in with each
// request.
type seenCallers struct {
	mu    sync.Mutex
	since time.Time
	seen  map[[2]string]bool
}

// isNew reports whether a caller's login needs an audit line, because it is the caller's first in
// the current interval.
func (s *seenCallers) isNew(user, owner string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.since) >= seenInterval || len(s.seen) >= seenMax {
		s.since = time.Now()
		s.seen = map[[2]string]bool{}
	}
	key := [2]string{user, owner}
	was := s.seen[key]
	s.seen[key] = true
	return !was
}
