package sidecar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// stopReserve is the time that a stop keeps for closing the remaining connections, and that Shutdown waits for a
	// standby.
	stopReserve = 5 * time.Second
	// quietPause is how long a drain waits for the next connection of an application that connects for each message.
	quietPause = 2 * time.Second
)

// Drain serves until the applications have closed their connections and every standby has their publishes, and
// then shuts the sidecar down. Shortly before ctx's deadline, it closes the remaining connections as Shutdown does.
// The error says which publishes are lost or at risk.
func (s *Sidecar) Drain(ctx context.Context) error {
	discarded := s.Stats().Discarded
	serving := ctx
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		serving, cancel = context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/4, stopReserve)))
		defer cancel()
	}
	await(serving, s.isQuiet)
	s.closeConnections(ctx)
	await(ctx, s.closed.isEmpty)
	return s.end(ctx, discarded)
}

// Shutdown closes the applications' connections with reply code 320, delivers their buffered input, and ends
// their sessions. It waits up to five seconds for a standby that lacks their publishes. If ctx ends first, it
// drops the remaining connections. The error says which publishes are lost or at risk.
func (s *Sidecar) Shutdown(ctx context.Context) error {
	discarded := s.Stats().Discarded
	s.closeConnections(ctx)
	short, cancel := context.WithTimeout(ctx, stopReserve)
	defer cancel()
	await(short, s.closed.isEmpty)
	return s.end(ctx, discarded)
}

func await(ctx context.Context, done func() bool) {
	const poll = 10 * time.Millisecond
	for !done() && task.Sleep(ctx, poll) {
	}
}

func (s *Sidecar) isQuiet() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.roles) == 0 && time.Since(s.lastAccepted) >= quietPause
}

func (s *Sidecar) closeConnections(ctx context.Context) {
	s.mu.Lock()
	s.stopped = true
	for _, l := range s.listeners {
		_ = l.Close()
	}
	s.mu.Unlock()
	for _, r := range s.applications() {
		r.stop()
	}
	await(ctx, func() bool { return len(s.applications()) == 0 })
}

// end drops all that is left. discarded is Stats.Discarded as of the start of the stop.
func (s *Sidecar) end(ctx context.Context, discarded uint64) error {
	left := s.applications()
	s.cancel()
	for a, r := range left {
		if c, ok := r.(*conn); ok {
			c.abort()
		}
		_ = a.Close()
	}
	s.serving.Wait()
	s.nodes.close()
	var problems []error
	if len(left) > 0 {
		problems = append(problems, fmt.Errorf("%d connections were dropped, and their last input may be lost: %w", len(left), ctx.Err()))
	}
	if count := s.Stats().Discarded - discarded; count > 0 {
		problems = append(problems, fmt.Errorf("%d publishes were discarded before a node had stored them", count))
	}
	if count := s.unreplicated.Swap(0); count > 0 {
		problems = append(problems, fmt.Errorf("the primary has %d publishes that its standby may lack: a promotion could lose them", count))
	}
	return errors.Join(problems...)
}
