package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Declaring another connection's exclusive queue fails with 405, which many clients treat as final.
// If the holder is the same client's lost connection, the queue is free as soon as its node reports
// the loss or is declared down. So the declaration waits until that node confirms that the holder
// is still connected.

const (
	occupantPoll = 50 * time.Millisecond // the interval between checks whether a queue is free
	rollTimeout  = time.Second           // limits the wait for another node's response
	// holderWait is how long, within one Raft term, a client waits to learn whether the holder of an
	// exclusive queue is still connected. A leader declares a dead node down well before that, but
	// each new leader starts counting again.
	holderWait    = 10 * time.Second
	holderWaitMax = time.Minute // limits the whole wait, across leader changes
)

// occupancy checks with other nodes whether the holder of an exclusive queue or of a client id is
// still connected.
type occupancy struct {
	drained   func() error // why this node takes no clients, or nil
	groups    *groups.Set
	broker    *session.Broker
	roll      *roll
	vhostHome func(vhost string) (session.Home, bool)
}

// sighting is the result of one lookup of the session that holds an exclusive queue or a client id.
type sighting struct {
	node    uint64 // 0 if no other node has a holder
	session management.SessionRef
	term    uint64 // the group's Raft term at the lookup
	failed  bool   // the group did not answer, so there may be a holder
}

func (s sighting) free() bool { return s.node == 0 && !s.failed }

// occupant looks for an anonymous session on another node that holds an exclusive queue. A holder
// on this node does not count: its end precedes this node's later declarations in the log.
func (o *occupancy) occupant(vhost, queue string) sighting {
	home, ok := o.vhostHome(vhost)
	if queue == "" || !ok || home.Fragments != "" {
		return sighting{}
	}
	return o.holder(home.Group, occupantOf, groups.Object{Vhost: vhost, Name: queue})
}

// holder is the session that holds an exclusive queue or a client id, and its node.
type holder struct{ Session, Node uint64 }

var (
	occupantOf = groups.NewQuery("occupant", func(m *core.Machine, x groups.Object) (h holder) {
		h.Session, h.Node = m.Occupant(x.Vhost, x.Name)
		return h
	})
	soleClientOf = groups.NewQuery("sole-client", func(m *core.Machine, x groups.Object) (h holder) {
		h.Session, h.Node = m.SoleClient(x.Vhost, x.Name)
		return h
	})
)

func (o *occupancy) holder(group uint64, q *groups.Query[groups.Object, holder], of groups.Object) sighting {
	ctx, cancel := context.WithTimeout(context.Background(), rollTimeout)
	defer cancel()
	h, err := q.Ask(ctx, o.groups, group, of)
	if err == nil && (h.Node == 0 || h.Node == o.groups.Self()) {
		return sighting{}
	}
	return sighting{h.Node, management.SessionRef{Group: group, Session: h.Session}, o.groups.Status(group).Term, err != nil}
}

// occupied returns a function that waits until an exclusive queue is free, or its holder is known
// to be still connected. It returns nil if the queue is free.
func (o *occupancy) occupied(vhost, queue string) (wait func(context.Context)) {
	first := o.occupant(vhost, queue)
	if first.free() {
		return nil
	}
	return func(ctx context.Context) {
		o.roll.await(ctx, first, func() sighting { return o.occupant(vhost, queue) })
	}
}

// clientIDWait bounds one wait to learn whether the connection that has a client id still exists.
const clientIDWait = 4 * time.Second

// attachClient attaches a connection. If its client id is taken, the holder may be on a node that
// has died, so it waits for the holder's node and tries once more.
func (o *occupancy) attachClient(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
	if err := o.drained(); err != nil {
		return nil, &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	attach := endpoint.Sessions(o.broker)
	s, err := attach(ctx, a, e)
	var refusal *session.Error
	if a.Client == nil || !errors.As(err, &refusal) || refusal.Code != core.CodePreconditionFailed {
		return s, err
	}
	wait, cancel := context.WithTimeout(ctx, clientIDWait)
	defer cancel()
	o.awaitClientID(wait, a.Vhost, session.ClientDigest(a.ClientID))
	return attach(ctx, a, e)
}

// awaitClientID waits until a client id is free, or the node of the connection that has it confirms
// that connection.
func (o *occupancy) awaitClientID(ctx context.Context, vhost, digest string) {
	holder := func() (s sighting) {
		home, ok := o.vhostHome(vhost)
		if !ok {
			return s
		}
		for _, group := range home.Groups() {
			if s = o.holder(group, soleClientOf, groups.Object{Vhost: vhost, Name: digest}); !s.free() {
				break
			}
		}
		return s
	}
	if first := holder(); !first.free() {
		o.roll.await(ctx, first, holder)
	}
}

// roll asks other nodes which sessions are attached to them. One request per node is in flight.
// Callers that arrive meanwhile share the next one, because an earlier request's answer may be
// stale.
type roll struct {
	ask func(ctx context.Context, node uint64, sessions []management.SessionRef) ([]bool, error)

	mu   sync.Mutex
	next map[uint64]*rollCall // for each node with a request in flight, the next request or nil
}

// rollCall is one request that asks a node which sessions are attached to it.
type rollCall struct {
	sessions []management.SessionRef
	answered chan struct{}                  // closed when the request has succeeded or failed
	attached map[management.SessionRef]bool // the response; empty after a failure
}

func newRoll(ask func(ctx context.Context, node uint64, sessions []management.SessionRef) ([]bool, error)) *roll {
	return &roll{ask: ask, next: map[uint64]*rollCall{}}
}

// await checks on the session that holds an exclusive queue or a client id. It returns when the
// holder's node confirms that the holder is attached, when find reports no holder, after holderWait
// within one term, or when ctx ends. If the holder changes, the new holder's node is asked.
func (r *roll) await(ctx context.Context, seen sighting, find func() sighting) {
	look := time.NewTicker(occupantPoll)
	timeout := time.NewTimer(holderWait)
	defer look.Stop()
	defer timeout.Stop()
	var (
		call     *rollCall
		asked    management.SessionRef
		answered chan struct{} // nil unless a request is pending
	)
	ask := func() {
		if !seen.failed && (answered == nil || seen.session != asked) {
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
			if seen.term != term {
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
func (r *roll) call(node uint64, s management.SessionRef) *rollCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, asking := r.next[node]
	if c == nil {
		c = &rollCall{answered: make(chan struct{}), attached: map[management.SessionRef]bool{}}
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
