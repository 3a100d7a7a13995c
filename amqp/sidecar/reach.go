package sidecar

import (
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/internal/reach"
)

// reachLasts is how long a greeting proves that a standby can be reached. One probe may fail meanwhile.
const reachLasts = 2*upkeepPause + time.Second

// reviewReach updates the report of the standbys that have greeted the sidecar. x.mu is held.
func (x *nodes) reviewReach() {
	var sites []string
	allAnswer := true
	for _, n := range x.all {
		allAnswer = allAnswer && (n.up || tookConnection(n.problem))
		if n.site != "" && n.deployment == x.known && time.Since(n.greetedAt) < reachLasts {
			sites = append(sites, n.site)
		}
	}
	balanced := x.s.o.NoDiscovery && allAnswer // a balancer leads to a standby only after its promotion
	if len(sites) == 0 && (balanced || !x.settled) {
		x.s.shared.Reached.Store(nil)
		return
	}
	x.s.shared.Reached.Store(new(reach.Report(sites)))
}

// tookConnection reports whether an address has closed a connection after accepting it, as a load balancer without an
// active node does.
func tookConnection(problem error) bool {
	return errors.Is(problem, io.EOF) || errors.Is(problem, syscall.ECONNRESET) || errors.Is(problem, syscall.EPIPE)
}

// keepPass stores the pass of a login, unless new connections go to another deployment than the link's.
func (x *nodes) keepPass(l *link, pass string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if pass != "" && (x.known == "" || l.deployment == x.target()) {
		x.pass = pass
	}
}

// sendReach sends the report to a node that has just greeted a probe. An earlier report than that of the first
// probes would show a healthy sidecar as cut off.
func (x *nodes) sendReach(l *link) {
	x.mu.Lock()
	known, settled, pass := x.known, x.settled, x.pass
	x.mu.Unlock()
	if known != "" && l.deployment == known && settled {
		_ = l.put(exact.Append(nil, &exact.Reach{Client: x.id, Reached: x.reachReport(), Pass: pass})) // the next probe repeats it
	}
}

// reachReport returns the value of exact.Receipt.Reached.
func (x *nodes) reachReport() string {
	if report := x.s.shared.Reached.Load(); report != nil {
		return *report
	}
	return ""
}
