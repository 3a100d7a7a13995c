package occupancy

import (
	"context"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
)

var attachedMethod = peer.Method[attachedRequest, []bool]{Name: "attached"}

type attachedRequest struct {
	Sessions []SessionRef `json:"sessions,omitempty"`
}

// SessionRef names a session of a group.
type SessionRef struct {
	Group   uint64 `json:"group"`
	Session uint64 `json:"session"`
}

// roll asks other nodes which sessions are attached to them. One request per node is in flight.
// Callers that arrive meanwhile share the next one, because an earlier request's answer may be
// stale.
type roll struct {
	ask func(ctx context.Context, node uint64, sessions []SessionRef) ([]bool, error)

	mu   sync.Mutex
	next map[uint64]*rollCall // for each node with a request in flight, the next request or nil
}

// rollCall is one request that asks a node which sessions are attached to it.
type rollCall struct {
	sessions []SessionRef
	answered chan struct{}       // closed when the request has succeeded or failed
	attached map[SessionRef]bool // the response; empty after a failure
}

func newRoll(ask func(ctx context.Context, node uint64, sessions []SessionRef) ([]bool, error)) *roll {
	return &roll{ask: ask, next: map[uint64]*rollCall{}}
}

// await checks on the session that holds an exclusive queue or a client id. It returns when the
// holder's node confirms that the holder is attached, when find reports no holder, after holderWait
// within one term, or when ctx ends. If the holder changes, the new holder's node is asked. An exact
// session without a connection is awaited until it resumes or expires.
func (r *roll) await(ctx context.Context, seen sighting, find func() sighting) {
	look := time.NewTicker(occupantPoll)
	timeout := time.NewTimer(holderWait)
	defer look.Stop()
	defer timeout.Stop()
	var (
		call     *rollCall
		asked    SessionRef
		answered chan struct{} // nil unless a request is pending
	)
	ask := func() {
		if !seen.failed && seen.node != core.NoNode && (answered == nil || seen.session != asked) {
			call = r.call(seen.node, seen.session)
			asked = seen.session
			answered = call.answered
		}
	}
	for ask(); ; {
		select {
		case <-answered:
			if call.attached[asked] {
				return
			}
			answered = nil
		case <-look.C:
			term := seen.term
			if seen = find(); seen.free() {
				return
			}
			if seen.term != term || seen.node == core.NoNode {
				timeout.Reset(holderWait)
			}
			ask()
		case <-timeout.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// call adds a session to the next request that asks a node which sessions are attached to it.
func (r *roll) call(node uint64, s SessionRef) *rollCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, asking := r.next[node]
	if c == nil {
		c = &rollCall{answered: make(chan struct{}), attached: map[SessionRef]bool{}}
		r.next[node] = c
	}
	c.sessions = append(c.sessions, s)
	if !asking {
		go r.run(node)
	}
	return c
}

// run sends a node one request after another about its attached sessions, until no caller is
// waiting.
func (r *roll) run(node uint64) {
	for c := r.take(node); c != nil; c = r.take(node) {
		ctx, cancel := context.WithTimeout(context.Background(), rollTimeout)
		here, err := r.ask(ctx, node, c.sessions)
		cancel()
		if err == nil && len(here) == len(c.sessions) {
			for i, s := range c.sessions {
				c.attached[s] = here[i]
			}
		}
		close(c.answered)
	}
}

func (r *roll) take(node uint64) *rollCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.next[node]
	if c == nil {
		delete(r.next, node)
	} else {
		r.next[node] = nil
	}
	return c
}
