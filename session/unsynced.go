package session

import "github.com/understudy-mq/understudy/core/entry"

// An event that is core.Effect.Unsynced waits here until its entry is synced, and so do the later
// events of its session. Other sessions do not wait. The events end with their connection.

// holdUnsynced adds an event to those of its session that wait for a sync. g.mu is held.
func (g *group) holdUnsynced(s *Session, e *Event) {
	if len(s.unsynced) == 0 {
		g.unsynced = append(g.unsynced, s)
		g.needsSync = true
	}
	s.unsynced = append(s.unsynced, *e)
}

// requestSync submits a sync point if a session has begun to wait for one. g.mu is held.
func (g *group) requestSync() {
	if g.needsSync {
		g.needsSync = false
		go g.insist(g.registration, entry.Append(nil, &entry.SyncPoint{}))
	}
}

// releaseUnsynced dispatches all held events, because a sync point has followed their entries.
// g.mu is held.
func (g *group) releaseUnsynced() {
	waiting := g.unsynced
	g.unsynced = nil
	g.needsSync = false
	for _, s := range waiting {
		events := s.unsynced
		s.unsynced = nil
		for i := range events {
			events[i].Unsynced = false
		}
		if g.sessions[s.id] == s {
			g.dispatch(events)
		}
	}
}
