package sidecar

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/dialer"
)

const (
	// retryPause is the time between two tries of a node that has failed or refused, for all connections together.
	retryPause = 100 * time.Millisecond
	// askPause is the time between two logins at an unavailable node, which reveal the other site's addresses.
	askPause = 5 * time.Second
	// learnedNodes is the number of announced addresses that are kept.
	learnedNodes = 64
	// withdrawnWait is how long an address that does not answer is kept after its last announcement.
	withdrawnWait = 24 * time.Hour
	// stallMemory is how long a node is the last choice after a stall. It outlasts the stalls at several other nodes.
	stallMemory = 10 * time.Minute
)

var (
	errUnavailable = errors.New("it accepts no clients at present")
	errOutdated    = errors.New("another connection has found a problem with the node")
)

// node is an address at which a broker may serve.
type node struct {
	name       string // HOST:PORT, as it was configured or announced
	address    string // one of the name's addresses, or the name itself
	unresolved bool   // the node only stands for its name until the first lookup
	configured bool   // it is from Options.URLs

	// nodes.mu guards these.
	up        bool // nothing speaks against connecting
	problem   error
	failedAt  time.Time
	silences  int           // timeouts since the node was last up
	delay     time.Duration // from the dial to the last greeting
	announced time.Time
	stalledAt time.Time // see noteStall

	greeted    bool // deployment is valid
	greetedAt  time.Time
	slow       bool // as of the last greeting
	deployment string
	site       string // "" unless it was unavailable at its last greeting, as a standby is

	probing, probingLong, lookingUp bool
	probeAt, lookedUp               time.Time

	asking   bool // one connection may log in although the node is unavailable
	askAt    time.Time
	refusing map[string]time.Time // by vhost: when the next connection may try
}

func (n *node) hasStalled() bool { return time.Since(n.stalledAt) < stallMemory }

// rank is lowest for the best node: one without a stall, then one that is not slow, then a configured one.
func (n *node) rank() (rank int) {
	for _, drawback := range []bool{n.hasStalled(), n.slow, !n.configured} {
		rank *= 2
		if drawback {
			rank++
		}
	}
	return rank
}

// nodes finds a node that serves. Connections share its findings, so that a thousand of them do not each
// wait for a dead host, or log in at a node that refuses.
type nodes struct {
	s              *Sidecar
	configuredHost string
	resolver       *dialer.Dialer // nil if Options.DialContext resolves names
	tasks          sync.WaitGroup
	id             uint64 // exact.Reach.Client

	mu          sync.Mutex
	closed      bool
	all         []*node
	changed     chan struct{} // closed and replaced when a node becomes usable
	keepsUp     bool
	settled     bool      // the first probes have had their time
	outageSince time.Time // zero while a node serves
	pass        string    // exact.Reach.Pass
	deployments
}

func newNodes(s *Sidecar, addresses []string) *nodes {
	x := &nodes{s: s, id: rand.Uint64(), changed: make(chan struct{})}
	x.configuredHost, _, _ = net.SplitHostPort(addresses[0])
	if s.o.LookupHost != nil {
		x.resolver = dialer.New(dialer.Options{Lookup: s.o.LookupHost})
	}
	for _, address := range addresses {
		n := x.add(address)
		n.configured = true
		n.up = len(addresses) == 1 && !n.unresolved
	}
	return x
}

func (x *nodes) add(name string) *node {
	host, _, _ := net.SplitHostPort(name)
	_, err := netip.ParseAddr(host)
	n := &node{name: name, address: name, unresolved: err != nil && host != "" && x.resolver != nil, announced: time.Now()}
	x.all = append(x.all, n)
	return n
}

// choose returns a node to try, or nil after a short wait. If the caller logs in, the node may be an
// unavailable one that can name others.
func (x *nodes) choose(ctx context.Context, w wish, logsIn bool) *node {
	x.mu.Lock()
	n := x.best(w)
	if n == nil {
		x.noteOutage(true)
		x.probeAll(w)
		n = x.worthATry(w, logsIn)
	}
	changed := x.changed
	x.mu.Unlock()
	if n == nil {
		select {
		case <-changed:
		case <-ctx.Done():
		case <-time.After(retryPause / 2):
		}
	}
	return n
}

// suits reports whether nothing speaks against a node for a connection, apart from its vhost. x.mu is held.
func (x *nodes) suits(w wish, n *node) bool {
	return n.up && (!n.greeted || x.fits(w, n, n.deployment))
}

// best returns a random node of the lowest rank among those without a known problem.
func (x *nodes) best(w wish) (best *node) {
	count := 0
	for _, n := range x.all {
		if _, refuses := n.refusing[w.vhost]; refuses || !x.suits(w, n) || (best != nil && n.rank() > best.rank()) {
			continue
		}
		if best != nil && n.rank() < best.rank() {
			count = 0
		}
		count++
		if rand.IntN(count) == 0 {
			best = n
		}
	}
	return best
}

// hasFaster reports whether a connection should leave a node that has just greeted it as a slow one.
func (x *nodes) hasFaster(w wish) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	best := x.best(w)
	return best != nil && !best.slow
}

// noteOutage records whether the sidecar has looked for a node in vain. x.mu is held.
func (x *nodes) noteOutage(inVain bool) {
	if !inVain {
		if x.s.Stats().Waiting == 0 {
			x.outageSince = time.Time{}
		}
		return
	}
	if x.outageSince.IsZero() {
		x.outageSince = time.Now()
	}
	if x.missedSince.IsZero() && x.best(wish{deployment: x.known}) == nil {
		x.missedSince = time.Now()
	}
}

// outage returns the time for which no node has served.
func (x *nodes) outage() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.outageSince.IsZero() {
		return 0
	}
	return time.Since(x.outageSince)
}

// timeout returns the silence that a node is allowed in a handshake.
func (x *nodes) timeout(n *node) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return silenceTimeout + 2*n.delay
}

// isSilent reports whether a node has stopped answering, and has it probed for the next call.
func (x *nodes) isSilent(n *node) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.startProbe(n)
	return !n.up && isTimeout(n.problem)
}

// suspect is failed for a problem that began at a time. It is ignored if the node has greeted since, because many
// connections notice one silence, each in its own time.
func (x *nodes) suspect(n *node, problem error, since time.Time) {
	x.mu.Lock()
	outdated := isTimeout(problem) && n.greetedAt.After(since) && time.Since(n.greetedAt) < time.Second+n.delay
	x.mu.Unlock()
	if !outdated {
		x.failed(n, problem)
	}
}

// noteStall records that data has stopped on a link to a node. With a wrong MTU the node still passes every probe and
// handshake, so the connection would otherwise resume there, and stall again, forever.
func (x *nodes) noteStall(n *node) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if now := time.Now(); now.Sub(n.stalledAt) >= time.Second { // many connections notice one stall
		n.stalledAt = now
		n.probeAt = now.Add(retryPause) // after a silence, the first node that passes a probe is chosen
	}
}

// forgetStall reverses noteStall, when the stall has turned out to be a pause or an outage.
func (x *nodes) forgetStall(n *node) { x.update(func() { n.stalledAt = time.Time{} }) }

// worthATry returns the refusing node whose next try is most overdue, and schedules the try after that.
func (x *nodes) worthATry(w wish, logsIn bool) (due *node) {
	now, vhost := time.Now(), w.vhost
	for _, n := range x.all {
		if x.suits(w, n) && !n.refusing[vhost].After(now) && (due == nil || n.refusing[vhost].Before(due.refusing[vhost])) {
			due = n
		}
		answers := !n.up && errors.Is(n.problem, errUnavailable) && now.Sub(n.failedAt) < 2*retryPause
		if logsIn && !x.s.o.NoDiscovery && answers && now.After(n.askAt) {
			n.askAt = now.Add(askPause)
			n.asking = true
			return n
		}
	}
	if due != nil {
		due.refusing[vhost] = now.Add(2 * retryPause)
	}
	return due
}

// usable reports whether a node that choose has returned is still worth a try.
func (x *nodes) usable(n *node) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return n.up || n.asking
}

// mayAsk reports whether the caller is the connection that logs in at an unavailable node.
func (x *nodes) mayAsk(n *node) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	asking := n.asking
	n.asking = false
	return asking
}

func (x *nodes) update(change func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change()
}

// served records that a link's node has accepted a connection to a vhost.
func (x *nodes) served(l *link, vhost string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.pin(l)
	if !x.settled { // a standby may have greeted before the deployment was known
		x.reviewReach()
	}
	x.outageSince = time.Time{}
	x.markUp(l.node, vhost)
	x.background(&x.keepsUp, x.keepUp)
}

// markUp records that a node accepts connections, also to a vhost unless that is "". x.mu is held.
func (x *nodes) markUp(n *node, vhost string) {
	if _, refused := n.refusing[vhost]; n.up && !refused {
		return
	}
	n.up = true
	n.problem = nil
	n.silences = 0
	delete(n.refusing, vhost)
	close(x.changed)
	x.changed = make(chan struct{})
}

// failed records that a node cannot be used. A silent node casts doubt on all, because its site may be lost.
func (x *nodes) failed(n *node, problem error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if isTimeout(problem) {
		n.silences++
	}
	if n.up && isTimeout(problem) {
		for _, other := range x.all {
			other.up = false
		}
	}
	n.up = false
	n.problem = problem
	n.failedAt = time.Now()
}

// refused records that a node cannot serve a vhost at present.
func (x *nodes) refused(n *node, vhost string, problem error) {
	const remembered = 1024
	x.mu.Lock()
	defer x.mu.Unlock()
	if n.refusing == nil || len(n.refusing) >= remembered {
		n.refusing = map[string]time.Time{}
	}
	n.refusing[vhost] = time.Now().Add(2 * retryPause)
	n.problem = problem
}

// learn adds the addresses that a node has announced. The least recently announced ones make room, so a node's
// incomplete view removes none.
func (x *nodes) learn(from *link, addresses []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, address := range addresses[:min(len(addresses), learnedNodes)] {
		host, _, err := net.SplitHostPort(address)
		ip := net.ParseIP(host)
		onThisHost := host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
		if x.s.o.NoDiscovery || err != nil || (onThisHost && !isLocal(from.RemoteAddr())) {
			continue
		}
		known := false
		for _, n := range x.all {
			if n.name == address {
				known = true
				n.announced = time.Now()
			}
		}
		if !known {
			x.add(address)
		}
	}
	slices.SortStableFunc(x.all, func(a, b *node) int { return b.announced.Compare(a.announced) })
	learned := 0
	x.all = slices.DeleteFunc(x.all, func(n *node) bool {
		if n.configured {
			return false
		}
		learned++
		return learned > learnedNodes || (time.Since(n.announced) > withdrawnWait && !x.suits(wish{}, n))
	})
}

// problems describes why the nodes do not serve.
func (x *nodes) problems() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	var list []string
	for _, n := range x.all {
		problem := cmp.Or(n.problem, errors.New("no answer yet"))
		if n.up && !x.suits(wish{deployment: x.known}, n) {
			problem = errStranger
		}
		if op, ok := errors.AsType[*net.OpError](problem); ok { // omits the addresses
			problem = op.Err
		}
		list = append(list, n.address+": "+problem.Error())
	}
	return strings.Join(list, "; ")
}

// close waits for the probes, whose context has ended.
func (x *nodes) close() {
	x.update(func() { x.closed = true })
	x.tasks.Wait()
	if x.resolver != nil {
		x.resolver.Close()
	}
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
