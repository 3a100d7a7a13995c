package sidecar

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// A worker often publishes its results on a second connection. A promoted standby can refuse those publishes, or get
// them late or never. Repeating the worker's acknowledgements there would then lose both the jobs and their results.

// repeatWait limits a worker's wait for other connections. An alarm can withhold their publishes until it has worked.
// The worker is then closed, so that its jobs return and it can start again.
const repeatWait = 10 * time.Second

// results follows the publishes of all connections that a standby may lack.
type results struct {
	unreplicated atomic.Int64  // the connections that have such publishes
	dropped      atomic.Uint64 // how often the sidecar has forgotten some
	repeated     atomic.Uint64 // how often a connection has had to repeat some
	undecided    atomic.Int64  // the running calls of awaitRepeats and closeWorkers
	forgotten    sync.Map      // has the vhosts of noteForgotten, until their next promotion
}

// resultsView is a connection's part of results.
type resultsView struct {
	counted           bool // in results.unreplicated
	lost              bool // a promoted standby will never have one of its publishes
	dropped, repeated suspectInput
	repeatEnd         uint64 // the end of the publishes that it has last had to repeat
	held              bool   // new input waits until the other connections have repeated their publishes
	keepsJobs         bool   // new settlements are dropped, because the connection is closed for a missing result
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

// noteForgotten records a closed connection whose publishes are no longer kept, if a standby may not have them. No
// resume would reveal their loss, so a worker could acknowledge their jobs after a promotion.
func (c *conn) noteForgotten() {
	if c.in.published > c.mark.Replicated {
		c.s.results.forgotten.Store(c.login.vhost, true)
	}
}

// mayMissResults reports whether a promoted standby must not repeat the connection's acknowledgements. The cluster
// itself checks the connection's own publishes. c.mu is held.
func (c *conn) mayMissResults() bool {
	others := c.s.results.unreplicated.Load() // read first, because a connection changes the counters before it leaves
	if c.results.counted {
		others--
	}
	c.followResults()
	// A job's result may have gone through another connection. If the standby repeated the job's acknowledgement
	// without that result, both would be lost.
	elsewhere := others > 0 || c.mark.Replicated < c.results.repeated.end
	return c.mark.Replicated < c.results.dropped.end || (elsewhere && !c.channels.commitResults())
}

func (c *conn) takesJobs() bool { return c.consumes || c.gets }

// awaitRepeats returns when a promoted standby has stored or refused the publishes that it has missed.
func (s *Sidecar) awaitRepeats(vhost string, promoted generation) {
	defer s.results.undecided.Add(-1)
	if _, forgotten := s.results.forgotten.LoadAndDelete(vhost); forgotten {
		s.closeWorkers(vhost, nil)
	}
	left := s.connections()
	await(s.ctx, func() bool {
		left = slices.DeleteFunc(left, func(c *conn) bool { return !c.repeats(promoted) })
		return len(left) == 0 && !s.closed.hasOlder(promoted)
	})
}

// repeats reports whether the connection has publishes that a promoted standby has yet to get again.
func (c *conn) repeats(promoted generation) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.in.published > c.mark.Replicated && (promoted.follows(c.generation) || c.mark.Stored < c.results.repeatEnd)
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
		ctx, cancel := context.WithTimeout(c.ctx, repeatWait)
		defer cancel()
		decided := func() bool { return c.s.results.undecided.Load() == 0 }
		await(ctx, decided)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.hello.Attempt != attempt || c.over {
			return
		}
		if !decided() {
			c.closeKeepingJobs("a promoted standby has not yet accepted publishes that may be the results of its jobs")
		}
		c.results.held = false
		c.changed.Broadcast()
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
	settlements := []wire.ID{wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject, wire.IDTxCommit}
	return c.results.keepsJobs && slices.Contains(settlements, exact.CountsAs(f.id()))
}

// noteLostResults records that a promoted standby has refused publishes of the connection, or cannot get them.
// c.mu is held.
func (c *conn) noteLostResults() {
	if !c.results.lost && c.s.ctx.Err() == nil {
		c.results.lost = true
		c.s.results.undecided.Add(1)
		c.s.serving.Go(func() {
			defer c.s.results.undecided.Add(-1)
			c.s.closeWorkers(c.login.vhost, c)
		})
	}
}

// closeWorkers ends the vhost's other connections that take jobs. They could still acknowledge the jobs whose
// results are lost.
func (s *Sidecar) closeWorkers(vhost string, except *conn) {
	for _, other := range s.connections() {
		other.mu.Lock()
		works := other.takesJobs() && other.login.vhost == vhost
		if other != except && works {
			other.closeKeepingJobs("a promoted standby is missing publishes that may be the results of its jobs")
		}
		other.mu.Unlock()
	}
}

// closeKeepingJobs closes a worker's connection, and drops the settlements that it has not passed on. c.mu is held.
func (c *conn) closeKeepingJobs(reason string) {
	if c.closeFrame == nil {
		c.results.keepsJobs = true
		c.dismiss(c.reportLost(reason).frame())
	}
}
