package sidecar

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/reach"
)

// An address is not an identity: it can pass to an unrelated cluster, or to a site that was deployed again without
// its data. The sidecar stays with the deployment that it knows, and only a configured address introduces another.

const (
	// The known deployment must have been silent for this long, if all configured addresses lead elsewhere.
	movedWait = 3 * time.Second
	// Otherwise it may only be restarting, while an empty site answers.
	vanishedWait = time.Minute
)

var errStranger = errors.New("it belongs to another deployment")

// deployments is guarded by nodes.mu. An id is "" for brokers that announce none.
type deployments struct {
	known, former string
	missedSince   time.Time // zero unless the sidecar has looked for a node of known in vain
}

// wish says which nodes a connection can use.
type wish struct {
	deployment string // "" for the one that new connections use
	vhost      string
}

// target returns the deployment for new connections. x.mu is held.
func (x *nodes) target() string {
	var other *node
	wait := movedWait
	for _, n := range x.all {
		switch {
		case !n.configured:
		case n.deployment == x.known && n.greeted:
			wait = vanishedWait
		case n.up && n.greeted && (other == nil || n.deployment == x.former):
			other = n
		}
	}
	if other == nil || x.known == "" {
		return x.known
	}
	// Without this, the learned nodes of a passing stranger would keep the sidecar after its addresses are right again.
	returned := other.deployment == x.former && x.former != "" && wait == movedWait
	if returned || (!x.missedSince.IsZero() && time.Since(x.missedSince) >= wait) {
		return other.deployment
	}
	return x.known
}

// fits reports whether a node that announces a deployment may get a connection's login. x.mu is held.
func (x *nodes) fits(w wish, n *node, announced string) bool {
	if w.deployment != "" {
		return announced == w.deployment
	}
	if x.known == "" {
		return true
	}
	// Only an address that the operator has configured may lead to a new deployment. A learned one may now be a
	// stranger's, which would get the password.
	return announced == x.target() && (n.configured || announced == x.known)
}

// greeted records a node's greeting, and reports whether the node fits a connection.
func (x *nodes) greeted(l *link, w wish) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := l.node
	n.greetedAt = time.Now()
	n.delay = time.Since(l.dialed)
	n.slow = l.slow
	if l.deployment != "" || !l.unavailable { // otherwise the node may not know its deployment yet
		n.greeted = true
		n.deployment = l.deployment
	}
	if site := reach.Site(l.site); site != n.site {
		n.site = site
		x.reviewReach()
	}
	if l.deployment == x.known {
		x.missedSince = time.Time{}
	} else if x.known != "" && !l.unavailable {
		x.s.report.warn("an address leads to another deployment than the one in use", n.address)
	}
	return x.fits(w, n, l.deployment)
}

// pin records the deployment at which a connection has opened. x.mu is held.
func (x *nodes) pin(l *link) {
	if l.deployment == x.known || (x.known != "" && l.deployment != x.target()) {
		return
	}
	if x.known != "" {
		x.s.o.Logger.Warn("changed to another deployment, as after a restore: restart the sidecar if that is wrong",
			"address", l.node.address, "from", x.known, "to", cmp.Or(l.deployment, "a broker without an id"))
	}
	if l.deployment == "" { // nothing would tell the former deployment's nodes from the new one's
		x.all = slices.DeleteFunc(x.all, func(n *node) bool { return !n.configured })
	}
	x.deployments = deployments{known: l.deployment, former: x.known}
}

// replaces reports whether new connections go to another deployment than the given one.
func (x *nodes) replaces(deployment string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return deployment != "" && x.target() != deployment
}
