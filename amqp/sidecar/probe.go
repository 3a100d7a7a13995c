package sidecar

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file finds out, without a login, which addresses a name has and which nodes accept connections.

const (
	// upkeepPause is the time between two background probes of a node that is not in use.
	upkeepPause = 5 * time.Second
	// greetingLasts is the time after which a node that counts as up is probed again.
	greetingLasts = 20 * time.Second
	// lookupPause is the shortest time between two lookups of a name.
	lookupPause = time.Second
	// longProbeTimeout limits a second probe of a silent node, which finds a path that is only slow.
	longProbeTimeout = time.Minute
)

// background runs a task, and keeps running set meanwhile. It does nothing if that is set. x.mu is held.
func (x *nodes) background(running *bool, run func()) {
	if x.closed || *running {
		return
	}
	*running = true
	x.tasks.Go(func() {
		defer x.update(func() { *running = false })
		defer panics.Recover(x.s.o.Logger, panics.Connection, nil)
		run()
	})
}

// keepUp looks for nodes that are back, so that they get their share of new connections. It greets the standbys too.
func (x *nodes) keepUp() {
	x.update(func() { x.probeAll(wish{}) })
	for task.Sleep(x.s.ctx, upkeepPause) {
		x.update(func() {
			for _, n := range x.all {
				maps.DeleteFunc(n.refusing, func(_ string, next time.Time) bool { return time.Since(next) > upkeepPause })
			}
			x.settled = true
			x.reviewReach()
			for _, n := range x.all {
				// No connection would find out that a slow node has recovered, or that an avoided one is now a standby.
				if n.slow || (n.up && time.Since(n.greetedAt) > greetingLasts) {
					x.startProbe(n)
				}
			}
			serving := x.best(wish{})
			x.noteOutage(serving == nil)
			x.probeAll(wish{})
			if serving != nil && x.known != "" { // this probe carries the report, even if no application is connected
				x.startProbe(serving)
			}
		})
	}
}

// probeAll examines in parallel the nodes that a connection cannot use at present. x.mu is held.
func (x *nodes) probeAll(w wish) {
	for _, n := range x.all {
		if x.resolver != nil && time.Since(n.lookedUp) >= lookupPause {
			n.lookedUp = time.Now()
			x.background(&n.lookingUp, func() { x.resolve(n) })
		}
		if !n.unresolved && !x.suits(w, n) {
			x.startProbe(n)
		}
	}
}

// startProbe probes a node, unless that has just been done. x.mu is held.
func (x *nodes) startProbe(n *node) {
	if n.probing || time.Now().Before(n.probeAt) {
		return
	}
	n.probeAt = time.Now().Add(retryPause)
	timeout := silenceTimeout + 2*n.delay
	x.background(&n.probing, func() { _ = x.probe(x.s.ctx, n, timeout) }) // it records the error
	if isTimeout(n.problem) && n.silences > 1 {
		x.background(&n.probingLong, func() { _ = x.probe(x.s.ctx, n, longProbeTimeout) })
	}
}

// probe returns nil if a node accepts connections, and records the result.
func (x *nodes) probe(ctx context.Context, n *node, timeout time.Duration) error {
	began := time.Now()
	l, err := x.s.connect(ctx, n, true, timeout)
	if err == nil {
		defer l.close()
		err = l.greet()
	}
	if err != nil {
		if ctx.Err() == nil && timeout != longProbeTimeout { // its failure is old news
			x.forgetStall(n)
			x.suspect(n, err, began)
		}
		return err
	}
	fits := x.greeted(l, wish{})
	if l.unavailable {
		x.failed(n, errUnavailable)
		return errUnavailable
	}
	x.update(func() { x.markUp(n, "") })
	if !fits {
		return errOutdated
	}
	x.sendReach(l)
	return nil
}

// resolve gives a node's name one node for each of its addresses.
func (x *nodes) resolve(n *node) {
	addresses, err := x.resolver.Candidates(x.s.ctx, n.name)
	x.mu.Lock()
	defer x.mu.Unlock()
	if err != nil && n.unresolved {
		n.problem = err
	}
	if len(addresses) == 0 || !slices.Contains(x.all, n) {
		return
	}
	addresses = addresses[:min(len(addresses), learnedNodes)]
	x.all = slices.DeleteFunc(x.all, func(old *node) bool { return old.name == n.name && !slices.Contains(addresses, old.address) })
	for _, address := range addresses {
		if !slices.ContainsFunc(x.all, func(old *node) bool { return old.name == n.name && old.address == address }) {
			added := &node{name: n.name, address: address, configured: n.configured, announced: n.announced, lookedUp: n.lookedUp}
			x.all = append(x.all, added)
			x.startProbe(added)
		}
	}
}
