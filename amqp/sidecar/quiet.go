package sidecar

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
)

// A node sends each link a frame every second, which is expensive for thousands of idle ones. So an idle link becomes
// quiet: it gets only ordinary heartbeats, and relies on the other links to the same process for signs of life.

const (
	// quietTicks is the number of a connection's ticks without input after which its link may become quiet.
	quietTicks = 10
	// shortestPace is the least time between frames that is worth a quiet link. With shorter heartbeats, the node would
	// end a link with a broken path before the sidecar suspects it.
	shortestPace = 3 * time.Second
	// longestPace stays below the usual idle timeouts of load balancers.
	longestPace = 20 * time.Second
	// askAfter is the silence of a process after which a quiet link asks for frequent frames again.
	askAfter = 1250 * time.Millisecond
	// askEvery is the time after which another link asks too.
	askEvery = 250 * time.Millisecond
)

// process is a running node, with what its links have heard. An address does not identify one, because it may be that
// of a load balancer.
type process struct {
	id    string
	began time.Time
	heard atomic.Int64 // the time of the last frame, counted from began

	// processes.mu guards these.
	links, quiet int
	asked        time.Time
}

func (p *process) lastHeard() time.Time { return p.began.Add(time.Duration(p.heard.Load())) }

// processes has the processes to which the sidecar has links.
type processes struct {
	mu   sync.Mutex
	byID map[string]*process
}

// pacing is a link's state for this file. conn.mu guards it.
type pacing struct {
	pace, toldPace time.Duration // the agreed time between frames; 0 unless the link is quiet
	idleTicks      int
	woken          time.Time // when the link last ceased to be quiet
	process        *process  // nil if the node has not named it; constant once the link is adopted
}

// join counts a new link for its process.
func (x *processes) join(l *link, id string) {
	if id == "" {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byID[id] == nil {
		x.byID[id] = &process{id: id, began: time.Now()}
	}
	l.process = x.byID[id]
	l.process.links++
}

// leave reverses join. The mutex of the link's connection is held.
func (x *processes) leave(l *link) {
	if l.process == nil {
		return
	}
	x.wake(l)
	x.mu.Lock()
	defer x.mu.Unlock()
	l.process.links--
	if l.process.links == 0 {
		delete(x.byID, l.process.id)
	}
}

// quieten makes a link quiet, unless its process would then have only quiet ones. The mutex of its connection is held.
func (x *processes) quieten(l *link, pace time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := l.process; p.links-p.quiet > 1 {
		p.quiet++
		l.pace = pace
	}
}

// wake reverses quieten, if that has had an effect. The mutex of the link's connection is held.
func (x *processes) wake(l *link) {
	l.idleTicks = 0
	if l.pace == 0 {
		return
	}
	l.pace = 0
	l.woken = time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	l.process.quiet--
}

// mayAsk reports whether it is the caller's turn to ask a process for a sign of life.
func (x *processes) mayAsk(p *process) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	due := time.Since(p.asked) >= askEvery
	if due {
		p.asked = time.Now()
	}
	return due
}

// tickPace makes an idle link quiet. c.mu is held.
func (l *link) tickPace(c *conn) {
	l.idleTicks++
	pace := min(cmp.Or(c.session.Peer().Heartbeat/2, longestPace), longestPace).Truncate(time.Second)
	// The marks that report stored or replicated input may come only with heartbeats.
	x := c.session.Status()
	settled := x.Replicated == x.End && x.Input != state.Closed && x.Application == state.Listening
	if l.process != nil && l.pace == 0 && l.idleTicks >= quietTicks && settled && pace >= shortestPace {
		c.s.processes.quieten(l, pace)
	}
	if l.pace != l.toldPace {
		c.sendLater()
	}
}

// await reads the link once. It returns a timeout if the link is to be suspected.
func (l *link) await(c *conn) error {
	since := time.Now()
	for timeout := askAfter; ; {
		err := l.fill(timeout)
		if p := l.process; p != nil && err == nil {
			p.heard.Store(int64(time.Since(p.began)))
		}
		if !isTimeout(err) {
			return err
		}
		if timeout = l.remainingTimeout(c, since); timeout <= 0 {
			return err
		}
	}
}

// remainingTimeout returns the time until a link is suspected, or is to be checked again. It has been silent since a time.
func (l *link) remainingTimeout(c *conn, since time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The link's own silence counts too, because its path may be the only one that is broken.
	own := c.linkTimeout - time.Since(since)
	if l.process == nil {
		return own
	}
	silence := time.Since(l.process.lastHeard())
	shared := c.linkTimeout - silence
	switch {
	case l.pace == 0:
		return max(own, min(shared, c.linkTimeout-time.Since(l.woken)))
	case silence < askAfter:
		shared = askAfter - silence
	case c.s.processes.mayAsk(l.process): // the links that were not quiet have closed, or the node has failed
		c.s.processes.wake(l)
		c.sendLater()
		return shared
	}
	return min(shared, own+l.pace)
}
