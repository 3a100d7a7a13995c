package session

// crowdMin is the number of sessions with events from which a round's writers are woken in portions.
const crowdMin = 512

// Waker is an optional interface of an Endpoint that has a writing goroutine. Neither method may block.
type Waker interface {
	// Queue is like Events, but the events may stay unwritten until the next call of Wake or Events.
	Queue([]Event)
	// Wake makes the endpoint write its events. It is safe from any goroutine, also after Closed.
	Wake()
}

// deliverToCrowd passes on the pending events of the touched sessions whose endpoints are Wakers, and
// leaves their wake-ups to g.writers. g.mu is held.
func (g *group) deliverToCrowd() {
	for _, s := range g.touched {
		if w, ok := s.endpoint.(Waker); ok && len(s.pending) > 0 {
			w.Queue(s.pending)
			g.recyclePending(s)
			g.writers.Add(s.vhost, &s.writer, w) // after Queue, or the writer could run too early and miss the events
		}
	}
}
