package sidecar

import "sync/atomic"

// A worker often publishes its results on a second connection. A promoted standby can refuse those publishes, or get
// them late or never. Repeating the worker's acknowledgements there would then lose both the jobs and their results.

// results follows the publishes of all connections that a standby may lack.
type results struct {
	unreplicated atomic.Int64  // the connections that have such publishes
	dropped      atomic.Uint64 // how often the sidecar has forgotten some
	repeated     atomic.Uint64 // how often a connection has had to repeat some
}

// resultsView is a connection's part of results.
type resultsView struct {
	counted           bool // in results.unreplicated
	refused           bool // a promoted standby has refused a repeated publish
	dropped, repeated suspectInput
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

// closeWorkers ends the vhost's other connections that take jobs, after a promoted standby has refused publishes of
// this one. They could still acknowledge the jobs whose results those were.
func (c *conn) closeWorkers() {
	for _, other := range c.s.connections() {
		other.mu.Lock()
		works := (other.consumes || other.gets) && other.login.vhost == c.login.vhost
		if other != c && works && other.listens() && other.closeFrame == nil {
			last := other.reportLost("a promoted standby has refused publishes that may be the results of its jobs").frame()
			other.dismiss(last)
			other.endInput(last)
		}
		other.mu.Unlock()
	}
}
