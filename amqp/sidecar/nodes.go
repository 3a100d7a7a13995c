package sidecar

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

const (
	// retryPause is the time between two tries of a node that has failed or refused, for all connections together.
	retryPause = 100 * time.Millisecond
	// askPause is the time between two logins at an unavailable node, which reveal the other site's addresses.
	askPause = 5 * time.Second
	// learnedNodes is the number of announced addresses that are kept.
	learnedNodes = 64
)

var (
	errUnavailable = errors.New("it accepts no clients at present")
	errOutdated    = errors.New("another connection has found a problem with the node")
)

// node is an address at which a broker may serve.
type node struct {
	address    string
	configured bool // it is from Options.URLs

	// nodes.mu guards these.
	up       bool // nothing speaks against connecting
	problem  error
	failedAt time.Time
	probing  bool
	probeAt  time.Time
	asking   bool // one connection may log in although the node is unavailable
	askAt    time.Time
	refusing map[string]time.Time // by vhost: when the next connection may try
}

// nodes finds a node that serves. Connections share its findings, so that a thousand of them do not each
// wait for a dead host, or log in at a node that refuses.
type nodes struct {
	s              *Sidecar
	configuredHost string
	probes         sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	all     []*node
	changed chan struct{} // closed and replaced when a node becomes usable
}

func newNodes(s *Sidecar, addresses []string) *nodes {
	x := &nodes{s: s, changed: make(chan struct{})}
	x.configuredHost, _, _ = net.SplitHostPort(addresses[0])
	for _, address := range addresses {
		x.all = append(x.all, &node{address: address, configured: true, up: len(addresses) == 1})
	}
	return x
}

// choose returns a node to try, or nil after a short wait. If the caller logs in, the node may be an
// unavailable one that can name others.
func (x *nodes) choose(ctx context.Context, vhost string, logsIn bool) *node {
	x.mu.Lock()
	n := x.best(vhost)
	if n == nil {
		x.probeAll()
		n = x.worthATry(vhost, logsIn)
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

// best returns a random node without a known problem, preferably a configured one.
func (x *nodes) best(vhost string) (best *node) {
	count := 0
	for _, n := range x.all { // the configured ones come first
		if _, refuses := n.refusing[vhost]; !n.up || refuses || (best != nil && best.configured && !n.configured) {
			continue
		}
		count++
		if rand.IntN(count) == 0 {
			best = n
		}
	}
	return best
}

// worthATry returns the refusing node whose next try is most overdue, and schedules the try after that.
func (x *nodes) worthATry(vhost string, logsIn bool) (due *node) {
	now := time.Now()
	for _, n := range x.all {
		if n.up && !n.refusing[vhost].After(now) && (due == nil || n.refusing[vhost].Before(due.refusing[vhost])) {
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

// probeAll examines the doubtful nodes in parallel. x.mu is held.
func (x *nodes) probeAll() {
	for _, n := range x.all {
		if x.closed || n.up || n.probing || time.Now().Before(n.probeAt) {
			continue
		}
		n.probing = true
		n.probeAt = time.Now().Add(retryPause)
		x.probes.Go(func() {
			defer x.update(func() { n.probing = false })
			defer panics.Recover(x.s.o.Logger, panics.Connection, nil)
			_ = x.probe(x.s.ctx, n) // it records the error
		})
	}
}

// probe returns nil if a node accepts connections, and records the result.
func (x *nodes) probe(ctx context.Context, n *node) error {
	l, err := x.s.connect(ctx, n, true)
	if err == nil {
		defer l.close()
		err = l.greet()
	}
	if err == nil && l.unavailable {
		err = errUnavailable
	}
	if err == nil {
		x.served(n, "")
	} else if ctx.Err() == nil {
		x.failed(n, err)
	}
	return err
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

// served records that a node has accepted a connection to a vhost, or a probe if that is "".
func (x *nodes) served(n *node, vhost string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, refused := n.refusing[vhost]; n.up && !refused {
		return
	}
	n.up = true
	n.problem = nil
	delete(n.refusing, vhost)
	close(x.changed)
	x.changed = make(chan struct{})
}

// failed records that a node cannot be used. A silent node casts doubt on all, because its site may be lost.
func (x *nodes) failed(n *node, problem error) {
	x.mu.Lock()
	defer x.mu.Unlock()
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
		at := slices.IndexFunc(x.all, func(n *node) bool { return n.address == address })
		if at < 0 {
			x.all = append(x.all, &node{address: address})
		} else if n := x.all[at]; !n.configured {
			x.all = append(slices.Delete(x.all, at, at+1), n)
		}
	}
	if configured := len(x.s.o.URLs); len(x.all) > configured+learnedNodes {
		x.all = slices.Delete(x.all, configured, len(x.all)-learnedNodes)
	}
}

// problems describes why the nodes do not serve.
func (x *nodes) problems() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	var list []string
	for _, n := range x.all {
		problem := cmp.Or(n.problem, errors.New("no answer yet"))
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
	x.probes.Wait()
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
