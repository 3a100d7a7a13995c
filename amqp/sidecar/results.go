package sidecar

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// A worker often publishes its results on a second connection. A promoted standby can refuse those publishes, or get
// them late or never. Repeating the worker's acknowledgements there would then lose both the jobs and their results.

// repeatWait limits a worker's wait for other connections. An alarm can withhold their publishes until it has worked.
const repeatWait = 10 * time.Second

// results follows the publishes of all connections that a standby may lack.
type results struct {
	unreplicated atomic.Int64  // the connections that have such publishes
	dropped      atomic.Uint64 // how often the sidecar has forgotten some
	repeated     atomic.Uint64 // how often a connection has had to repeat some
	undecided    atomic.Int64  // the running calls of awaitRepeats and closeWorkers
}

// resultsView is a connection's part of results.
type resultsView struct {
	counted           bool // in results.unreplicated
	refused           bool // a promoted standby has refused a repeated publish
	dropped, repeated suspectInput
	repeatEnd         uint64 // the end of the publishes that it has last had to repeat
	held              bool   // new input waits until the other connections have repeated their publishes
	keepsJobs         bool   // new settlements are dropped, because the connection is closed for a refused result
}

// suspectInput says which input of a connection is older than the last change of a counter.
type suspectInput struct{ count, end uint64 }

func (x *suspectInput) follow(count, end uint64) {
	if count != x.count {
		*x = suspectInput{count, end + 1}
	}
}

// followResults must be called when the connection's unreplicated input has changed. c.mu is held.
func (c *conn) followResults() {
	all, own := &c.s.results, &c.results
	if has := c.hasUnreplicated(); has && !own.counted {
		all.unreplicated.Add(1)
	} else if !has && own.counted {
		all.unreplicated.Add(-1)
	}
	own.counted = c.hasUnreplicated()
	own.dropped.follow(all.dropped.Load(), c.in.end)
	own.repeated.follow(all.repeated.Load(), c.in.end)
}

// noteRepeated tells the other connections that a promoted standby lacks publishes of this one. c.mu is held.
func (c *conn) noteRepeated() {
	c.s.results.repeated.Add(1)
	c.results.repeated.count++
	c.results.repeatEnd = c.in.published
}

// overflow records that publishes are no longer kept for a standby.
func (s *Sidecar) overflow() {
	s.results.dropped.Add(1)
	s.report.overflow()
}

// mayMissResults reports whether a promoted standby must not repeat the connection's acknowledgements. The cluster
// itself checks the connection's own publishes. c.mu is held.
func (c *conn) mayMissResults() bool {
	others := c.s.results.unreplicated.Load() // read first, because a connection changes the counters before it leaves
	if c.results.counted {
		others--
	}
	c.followResults()
	elsewhere := others > 0 || c.mark.Replicated < c.results.repeated.end
	return c.mark.Replicated < c.results.dropped.end || (elsewhere && !c.channels.commitResults())
}

func (c *conn) takesJobs() bool { return c.consumes || c.gets }

// awaitRepeats returns when a promoted standby has stored or refused the publishes that it has missed.
func (s *Sidecar) awaitRepeats(promoted generation) {
	defer s.results.undecided.Add(-1)
	ctx, cancel := context.WithTimeout(s.ctx, repeatWait)
	defer cancel()
	left := s.connections()
	await(ctx, func() bool {
		left = slices.DeleteFunc(left, func(c *conn) bool { return !c.repeats(promoted) })
		return len(left) == 0 && !s.closed.hasOlder(promoted)
	})
}

func (c *conn) repeats(promoted generation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasUnreplicated() && (promoted.follows(c.generation) || c.mark.Stored < c.results.repeatEnd)
}

// endHold lets a worker continue after an attempt to resume. After a promotion, the worker first waits for the other
// connections. Otherwise it could acknowledge a job just before the standby refuses that job's result.
func (c *conn) endHold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.results.held {
		return
	}
	attempt := c.hello.Attempt
	c.spawn(func() {
		await(c.ctx, func() bool { return c.s.results.undecided.Load() == 0 })
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.hello.Attempt == attempt {
			c.results.held = false
			c.changed.Broadcast()
		}
	})
}

// awaitResults waits until endHold lets the application's new input pass. c.mu is held.
func (c *conn) awaitResults() {
	for c.results.held && c.closeFrame == nil && !c.finished && !c.over {
		c.setInputFull(true)
		c.changed.Wait()
	}
	c.setInputFull(false)
}

// dropsSettlement reports whether a frame would remove a job that must stay. c.mu is held.
func (c *conn) dropsSettlement(f *frame) bool {
	return c.results.keepsJobs && slices.Contains([]wire.ID{wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject, wire.IDTxCommit}, f.id())
}

// closeWorkers ends the vhost's other connections that take jobs, after a promoted standby has refused publishes of
// this one. They could still acknowledge the jobs whose results those were.
func (c *conn) closeWorkers() {
	defer c.s.results.undecided.Add(-1)
	for _, other := range c.s.connections() {
		other.mu.Lock()
		works := other.takesJobs() && other.login.vhost == c.login.vhost
		if other != c && works && other.closeFrame == nil {
			other.results.keepsJobs = true
			other.dismiss(other.reportLost("a promoted standby has refused publishes that may be the results of its jobs").frame())
		}
		other.mu.Unlock()
	}
}
