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
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// carrier makes a connection carry a tunnel's session, and has the unanswered questions of its front end. Its unexported
// methods need c.mu, and treat nil as a carrier without questions.
type carrier struct {
	c     *conn
	front *tunnel.Application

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

var _ tunnel.Carrier = (*carrier)(nil)

// Opened implements tunnel.Carrier.
func (x *carrier) Opened() *exact.Opened { return x.c.opened.Load() }

// Ask implements tunnel.Carrier.
func (x *carrier) Ask(question exact.Query, waits bool, answered func(*exact.Answer)) (cancel func()) {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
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
		c.changed.Broadcast()
	}
	if c.link != nil {
		c.link.reviewWait(c)
	}
	if status := c.session.Status(); status.Phase >= state.Orphaned || status.Reopened {
		x.endQueries()
	}
	c.sendLater()
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		x.remove(q.ID)
	}
}

// AwaitStored implements tunnel.Carrier.
func (x *carrier) AwaitStored() (stored bool) {
	end := x.c.status().Requested
	x.c.await(func(status state.Status) bool {
		stored = status.Stored >= end
		return stored || status.Application != state.Listening
	})
	return stored
}

// ExcusesSilence implements tunnel.Carrier.
func (x *carrier) ExcusesSilence() bool {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
	return (c.s.o.LongJobs && c.login.local) || c.session.Unserved(time.Now()) == 0
}

// Revocations implements tunnel.Carrier.
func (x *carrier) Revocations() uint64 { return x.revocations.Load() }

// RenewCredit implements tunnel.Carrier.
func (x *carrier) RenewCredit() {
	x.c.mu.Lock()
	defer x.c.mu.Unlock()
	x.c.sendLater()
}

// TakesPieces implements tunnel.Carrier.
func (x *carrier) TakesPieces() bool { return x.c.status().Pieces }

// Expect implements tunnel.Carrier.
func (x *carrier) Expect(bytes uint64, waits bool) {
	x.c.pass(state.Announced{Bytes: bytes})
	if waits {
		x.c.await(func(status state.Status) bool { return !status.AwaitsMemory })
	}
}

func (x *carrier) awaits() bool { return x != nil && x.awaited > 0 }

// remove returns a pending query, or nil.
func (x *carrier) remove(id uint64) *query {
	q := x.pending[id]
	delete(x.pending, id)
	if q != nil && q.waits {
		x.awaited--
		invariant.Check(x.awaited >= 0, "a query was removed twice")
	}
	if q != nil && !q.sent {
		x.unsent = slices.DeleteFunc(x.unsent, func(other *query) bool { return other == q })
	}
	return q
}

// takeUnsent returns the queries that the present node has not got.
func (x *carrier) takeUnsent() (encoded net.Buffers) {
	if x == nil {
		return nil
	}
	for _, q := range x.unsent {
		q.sent = true
		encoded = append(encoded, exact.Append(nil, &q.Query))
	}
	x.unsent = nil
	return encoded
}

// repeatQueries prepares the queries for a new node.
func (x *carrier) repeatQueries() {
	if x == nil {
		return
	}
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
	if len(x.unsent) > 0 {
		x.c.sendLater()
	}
}

// endQueries fails the queries of a session that has ended.
func (x *carrier) endQueries() {
	if x == nil {
		return
	}
	for id := range x.pending {
		x.remove(id).answered(nil)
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
	var q *query
	c.mu.Lock()
	if x := c.tunnel; x != nil && a.ID == exact.Revocation {
		x.revocations.Add(1)
	} else if x != nil {
		q = x.remove(a.ID)
	}
	c.mu.Unlock()
	if q != nil {
		q.answered(a)
	}
	return true
}
