package replication

import "github.com/understudy-mq/understudy/internal/fair"

// line has the clients that wait for room in a submitter's window.
type line struct {
	front   *fair.Turns // has one turn, whose holder waits for the room
	waiting int         // guarded by submitter.mu
}

// AwaitTurn returns when the group has room for so many bytes of a tenant's commands. Tenants that wait take turns, so one
// of them cannot delay the others by using many connections. The caller then submits. Safe from any goroutine.
func (g *Group) AwaitTurn(tenant string, bytes int) { g.submits.awaitTurn(tenant, bytes) }

func (s *submitter) awaitTurn(tenant string, bytes int) {
	l := &s.small
	if bulkOf(bytes) > 0 {
		l = &s.large
	}
	s.mu.Lock()
	if l.waiting == 0 && s.hasTimeFor(bytes) {
		s.mu.Unlock()
		return
	}
	l.waiting++
	turn := l.front.Ask(fair.SourceOfName(tenant))
	s.mu.Unlock()
	defer turn.Release()
	turn.Wait(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil && !s.hasTimeFor(bytes) {
		s.awaitApplied()
	}
	l.waiting--
}

// hasTimeFor is hasRoomFor, but also keeps small submits to a window in time. They have one of their own, so that they
// pass large ones. s.mu is held.
func (s *submitter) hasTimeFor(bytes int) bool {
	return s.hasRoomFor(bytes) && (bulkOf(bytes) > 0 || !s.bulk.isFilledBy(s.bytes-s.bulk.unapplied, smallFloorBytes))
}
