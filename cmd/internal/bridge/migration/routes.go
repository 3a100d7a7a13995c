package migration

import (
	"fmt"
	"time"
)

const (
	// routesMax bounds the queues that a migration watches, and transfersMax those that it forwards at once.
	// If each transfer needs a connection over the network, only up to standingTransfers stay open without messages.
	routesMax         = 10_000
	transfersMax      = 1000
	standingTransfers = 100
	// A route counts its queue every probeInterval, or less often, so that a pair's counts are probeGap apart.
	probeInterval = 250 * time.Millisecond
	probeGap      = 2 * time.Millisecond
	// idleProbeInterval is the time between the counts at RabbitMQ, while nothing happens to a queue.
	idleProbeInterval = 5 * time.Second
)

// routeID names a queue. home is the broker of a private queue, and neither for a queue with two halves.
type routeID struct {
	name string
	home side
}

// routeStatus is a route's state for other goroutines.
type routeStatus struct {
	counted  bool
	halves   [2]half
	towards  side
	received [2]bool // the half has not been empty since messages were forwarded to it
	obstacle string
	full     bool // the obstacle is the destination's length limit
}

// needsRoute reports whether a queue with two halves may have messages to forward.
func (p *pair) needsRoute(s *survey, name string) bool {
	far, near := s.at[there].half(name), s.at[here].half(name)
	for at, q := range [2]*queue{far, near} {
		switch {
		case q == nil:
		case p.emptied() == side(at) && (q.Messages > 0 || q.Consumers == nil), q.temporary() && q.mayHaveConsumers():
			return true
		case !q.expires() && (q.AutoDelete || q.mayHaveConsumers()): // a short queue would overflow before the next survey
			return true
		}
	}
	// Counting an unused queue would keep it from expiring.
	return far != nil && near != nil && near.Ready > 0 && !near.expires() && !far.expires()
}

// standingMax returns the number of transfers that may stay open without messages.
func (p *pair) standingMax() int64 {
	for at, end := range p.ends {
		if p.at[at].Understudy && end.Broker.Remote() {
			return standingTransfers
		}
	}
	return transfersMax - standingTransfers
}

// setRoutes starts the wanted routes, and lets the others end.
func (p *pair) setRoutes(s *survey, wanted map[routeID]bool) {
	for id := range wanted {
		p.startRoute(id)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, r := range p.routes {
		if !wanted[id] && r.wantedAt.Before(s.begun) && (s.err == nil || id.home == neither) {
			r.wanted = false
		}
	}
}

// startRoute makes sure that a route runs, and reports whether it does.
func (p *pair) startRoute(id routeID) bool {
	if !p.hasRoomFor(id) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.routes[id]
	if r == nil {
		r = newRoute(p, id)
		p.routes[id] = r
		p.spawn(r.run)
	}
	r.wanted = true
	r.wantedAt = time.Now()
	return true
}

func (p *pair) hasRoomFor(id routeID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.routes[id] != nil || len(p.routes) < routesMax {
		return true
	}
	p.notes.add(id, fmt.Sprintf("a migration watches at most %d queues of a vhost: select fewer with --queues", routesMax))
	return false
}

func (p *pair) hasRoute(id routeID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.routes[id] != nil && p.routes[id].wanted
}

func (p *pair) routeStatus(id routeID) routeStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.routes[id]; r != nil {
		return r.status
	}
	return routeStatus{towards: neither}
}

// checkIn publishes a route's status, and returns the time until its next count. It removes a route that is
// neither wanted nor in use, and then returns false.
func (p *pair) checkIn(r *route, status routeStatus, inUse bool) (next time.Duration, runs bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.status = status
	if !r.wanted && !inUse {
		delete(p.routes, r.routeID)
		return 0, false
	}
	return max(probeInterval, time.Duration(len(p.routes))*probeGap), true
}

// obstacle implements Migration.Obstacle.
func (p *pair) obstacle(name string) string {
	s := p.last.Load()
	if s == nil {
		return ""
	}
	if selected, known := s.selected[name]; known && !selected {
		return "--queues does not select it"
	}
	for _, at := range sides {
		if s.at[at].half(name) != nil && s.at[at.other()].queues[name] != nil && !s.hasBothHalves(name) {
			return "the queue of that name at " + p.ends[at.other()].Name + " is exclusive or a stream"
		}
	}
	if refusal, _ := p.notes.about(queueName(name)); refusal != "" {
		return refusal
	}
	if status := p.routeStatus(routeID{name, neither}); status.full {
		return status.obstacle
	}
	for _, at := range sides {
		if s.deletedAt(at, name) {
			return "the queue was deleted at " + p.ends[at].Name + ": delete it at both brokers, or declare it there again"
		}
	}
	return ""
}

// deletedAt reports whether only the other broker has a lasting queue, which the mirror would otherwise copy.
func (s *survey) deletedAt(at side, name string) bool {
	q := s.at[at.other()].half(name)
	return s.err == nil && q != nil && !q.temporary() && s.at[at].queues[name] == nil
}
