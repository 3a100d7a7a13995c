package replication

import "github.com/understudy-mq/understudy/internal/fair"

// line has the clients that wait for room in a submitter's window.
type line struct {
	front *fair.Turns     // has one turn, whose holder waits for the room
	leave func(bytes int) // ends a turn

	// The following fields are guarded by submitter.mu.
	waiting int
	// admitted is the size of the submits whose turn has come and not ended. Without it, every client that is scheduled
	// before the first one submits would be given the same room.
	admitted int
}

// AwaitTurn returns when the group has room for so many bytes of a tenant's commands. Tenants that wait take turns, so one
// of them cannot delay the others by using many connections. The caller submits, and then calls end with the same size.
// Safe from any goroutine.
func (g *Group) AwaitTurn(tenant string, bytes int) (end func(bytes int)) {
	return g.submits.awaitTurn(tenant, bytes)
}

func (s *submitter) newLine() *line {
	l := &line{front: fair.NewTurns(1)}
	l.leave = func(bytes int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		l.admitted -= bytes
		if l.waiting > 0 {
			s.room.Broadcast()
		}
	}
	return l
}

func (s *submitter) awaitTurn(tenant string, bytes int) (end func(bytes int)) {
	l := s.small
	if bulkOf(bytes) > 0 {
		l = s.large
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.waiting > 0 || !s.hasTimeFor(bytes) {
		s.queue(l, tenant, bytes)
	}
	l.admitted += bytes
	return l.leave
}

// queue waits for the front of a line, and then for room. s.mu is held.
func (s *submitter) queue(l *line, tenant string, bytes int) {
	l.waiting++
	turn := l.front.Ask(fair.SourceOfName(tenant))
	defer turn.Release()
	s.mu.Unlock()
	turn.Wait(nil)
	s.mu.Lock()
	for s.err == nil && !s.hasTimeFor(bytes) {
		s.awaitApplied()
	}
	l.waiting--
}

// hasTimeFor is hasRoomFor, but also counts the admitted submits, and keeps small ones to a window in time. They have one of
// their own, so that they pass large ones. s.mu is held.
func (s *submitter) hasTimeFor(bytes int) bool {
	if !s.hasRoomFor(bytes) {
		return false
	}
	if bulkOf(bytes) > 0 {
		return !s.bulk.isFilledBy(s.bulk.unapplied+s.large.admitted, bulkFloorBytes)
	}
	return !s.bulk.isFilledBy(s.bytes-s.bulk.unapplied+s.small.admitted, smallFloorBytes)
}
