package sidecar

import (
	"bytes"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file makes a connection the carrier of a tunnel's session.

// queries has the unanswered questions of a connection's front end.
type queries struct {
	pending map[uint64]*query
	unsent  []*query
	last    uint64 // the id of the newest
	awaited int    // those for which the front end waits

	revocations atomic.Uint64
}

type query struct {
	exact.Query
	waits    bool
	sent     bool
	answered func(*exact.Answer)
}

// carrier has the exported methods that a tunnel's session calls.
type carrier struct{ *conn }

var _ tunnel.Carrier = carrier{}

// Opened implements tunnel.Carrier.
func (c carrier) Opened() *exact.Opened { return c.opened.Load() }

// Ask implements tunnel.Carrier.
func (c carrier) Ask(question exact.Query, waits bool, answered func(*exact.Answer)) (cancel func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := &c.queries
	x.last++
	question.ID = x.last
	if x.pending == nil {
		x.pending = map[uint64]*query{}
	}
	q := &query{Query: question, waits: waits, answered: answered}
	x.pending[q.ID] = q
	x.unsent = append(x.unsent, q)
	if waits {
		x.awaited++
		c.reviewReservations()
		c.changed.Broadcast()
	}
	if c.finished || c.over {
		c.endQueries()
	}
	c.sendLater()
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		x.remove(q.ID)
	}
}

// AwaitStored implements tunnel.Carrier.
func (c carrier) AwaitStored() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	end := c.in.requested
	for c.mark.Stored < end && c.dismissed.IsZero() && !c.finished && !c.over {
		c.changed.Wait()
	}
	return c.mark.Stored >= end
}

// ExcusesSilence implements tunnel.Carrier.
func (c carrier) ExcusesSilence() bool { return (c.s.o.LongJobs && c.local) || c.sinceServed() == 0 }

// Revocations implements tunnel.Carrier.
func (c carrier) Revocations() uint64 { return c.queries.revocations.Load() }

// RenewCredit implements tunnel.Carrier.
func (c carrier) RenewCredit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sendLater()
}

// Reserve implements tunnel.Carrier.
func (c carrier) Reserve(size uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.in.advance == 0 {
		c.in.advance = c.reserve(c.s.memory.largeInput, size, &c.in.waiting)
		c.in.advanced = time.Now()
		c.releaseLargeInput()
	}
}

// remove returns a pending query, or nil.
func (x *queries) remove(id uint64) *query {
	q := x.pending[id]
	delete(x.pending, id)
	if q != nil && q.waits {
		x.awaited--
	}
	if q != nil && !q.sent {
		x.unsent = slices.DeleteFunc(x.unsent, func(other *query) bool { return other == q })
	}
	return q
}

// appendUnsent appends the queries that the present node has not got.
func (x *queries) appendUnsent(frames net.Buffers) net.Buffers {
	for _, q := range x.unsent {
		q.sent = true
		frames = append(frames, exact.Append(nil, &q.Query))
	}
	x.unsent = nil
	return frames
}

// repeatQueries prepares the queries for a new node. c.mu is held.
func (c *conn) repeatQueries() {
	x := &c.queries
	x.revocations.Add(1) // the new node does not know what the last one has granted
	for id, q := range x.pending {
		switch {
		case !q.sent:
		case q.Repeatable():
			q.sent = false
			x.unsent = append(x.unsent, q)
		default:
			const text = "the request was interrupted by a failover, and may have taken effect: check that, and repeat it if necessary"
			x.remove(id).answered(&exact.Answer{Status: http.StatusServiceUnavailable, Body: []byte(text)})
		}
	}
}

// endQueries fails the queries of a session that has ended. c.mu is held.
func (c *conn) endQueries() {
	for id := range c.queries.pending {
		c.queries.remove(id).answered(nil)
	}
}

// answerQuery passes on a node's answer, and reports false if that is malformed.
func (c *conn) answerQuery(f *wire.Frame) bool {
	own := *f
	own.Payload = bytes.Clone(f.Payload)
	a := new(exact.Answer)
	if !exact.Decode(&own, a) {
		return false
	}
	if a.ID == exact.Revocation {
		c.queries.revocations.Add(1)
	}
	c.mu.Lock()
	q := c.queries.remove(a.ID)
	c.mu.Unlock()
	if q != nil {
		q.answered(a)
	}
	return true
}
