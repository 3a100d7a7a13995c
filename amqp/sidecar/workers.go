package sidecar

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
)

// This file keeps workers from acknowledging jobs whose results a promotion has lost; see internal/state/results.go.

// repeatWait limits a worker's wait for other connections. An alarm can withhold their publishes until it has worked.
// The worker is then closed, so that its jobs return and it can start again.
const repeatWait = 10 * time.Second

// awaitRepeats returns when a promoted standby has stored or refused the publishes that it has missed.
func (s *Sidecar) awaitRepeats(vhost string, promoted generation) {
	defer s.shared.Results.Undecided.Add(-1)
	if _, forgotten := s.forgotten.LoadAndDelete(vhost); forgotten {
		s.closeWorkers(vhost, nil)
	}
	left := s.connections()
	await(s.ctx, func() bool {
		left = slices.DeleteFunc(left, func(c *conn) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return !c.session.Repeats(promoted.follows(c.generation))
		})
		return len(left) == 0 && !s.closed.hasOlder(promoted)
	})
}

// endHold lets a worker continue after an attempt to resume, once the other connections have repeated their publishes.
func (c *conn) endHold() {
	c.mu.Lock()
	attempt := c.session.Hold()
	c.mu.Unlock()
	if attempt == 0 {
		return
	}
	c.spawn(func() {
		ctx, cancel := context.WithTimeout(c.ctx, repeatWait)
		defer cancel()
		decided := func() bool { return c.s.shared.Results.Undecided.Load() == 0 }
		await(ctx, decided)
		c.pass(state.HoldEnded{Attempt: attempt, Decided: decided()})
	})
}

// closeWorkersLater carries out state.CloseWorkers.
func (s *Sidecar) closeWorkersLater(c *conn) {
	if s.ctx.Err() != nil {
		return
	}
	undecided := &s.shared.Results.Undecided
	undecided.Add(1)
	s.serving.Go(func() {
		defer undecided.Add(-1)
		s.closeWorkers(c.login.vhost, c)
	})
}

// closeWorkers ends the vhost's other connections that take jobs. They could still acknowledge the jobs whose
// results are lost.
func (s *Sidecar) closeWorkers(vhost string, except *conn) {
	for _, other := range s.connections() {
		if other != except && other.status().Resumes && other.login.vhost == vhost {
			other.pass(state.ResultsLost{Reason: "a promoted standby is missing publishes that may be the results of its jobs"})
		}
	}
}
