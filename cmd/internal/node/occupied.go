package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/cmd/internal/management"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Declaring another connection's exclusive queue fails with 405, which many clients treat as final.
// If the holder is the same client's lost connection, the queue is free as soon as its node reports
// the loss or is declared down. So the declaration waits until that node confirms that the holder
// is still connected.

const (
	occupantLook = 50 * time.Millisecond // between looks at whether a queue is free
	rollTimeout  = time.Second           // for a node's answer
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

// occupant returns the anonymous session on another node that holds an exclusive queue. A holder on
// this node does not count: its end precedes this node's later declarations in the log.
func (o *occupancy) occupant(vhost, queue string) (at uint64, s management.SessionRef, ok bool) {
	home, ok := o.vhostHome(vhost)
	if queue == "" || !ok || home.Fragments != "" {
		return 0, s, false
	}
	return o.holder(home.Group, occupantOf, groups.Object{Vhost: vhost, Name: queue})
}

// holder is a session and its node.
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

// holder finds none if the group does not answer: nothing waits then, and the state machine
// decides.
func (o *occupancy) holder(group uint64, q *groups.Query[groups.Object, holder], of groups.Object) (at uint64, s management.SessionRef, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), rollTimeout)
	defer cancel()
	h, _ := q.Ask(ctx, o.groups, group, of)
	return h.Node, management.SessionRef{Group: group, Session: h.Session}, h.Node != 0 && h.Node != o.groups.Self()
}

// occupied returns a function that waits until a queue is free or its holder is confirmed, or nil
// if it is free.
func (o *occupancy) occupied(vhost, queue string) (wait func(context.Context)) {
	at, s, ok := o.occupant(vhost, queue)
	if !ok {
		return nil
	}
	return func(ctx context.Context) {
		o.roll.await(ctx, at, s, func() (uint64, management.SessionRef, bool) { return o.occupant(vhost, queue) })
	}
}

// clientIDWait bounds one wait for the holder of a client id.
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
	holder := func() (at uint64, s management.SessionRef, ok bool) {
		home, ok := o.vhostHome(vhost)
		if !ok {
			return 0, s, false
		}
		for _, group := range home.Groups() {
			if at, s, ok = o.holder(group, soleClientOf, groups.Object{Vhost: vhost, Name: digest}); ok {
				break
			}
		}
		return at, s, ok
	}
	if at, s, ok := holder(); ok {
		o.roll.await(ctx, at, s, holder)
	}
}

// roll asks other nodes which sessions are attached to them. One request per node is in flight.
// Callers that arrive meanwhile share the next one, because an earlier request's answer may be
// stale.
type roll struct {
	ask func(ctx context.Context, node uint64, sessions []management.SessionRef) ([]bool, error)

	mu   sync.Mutex
	next map[uint64]*rollCall // by node that is being asked: what it is asked then, nil for nothing
}

// rollCall is one question.
type rollCall struct {
	sessions []management.SessionRef
	answered chan struct{}                  // closed at the answer, or when there is none
	attached map[management.SessionRef]bool // by the answer
}

func newRoll(ask func(ctx context.Context, node uint64, sessions []management.SessionRef) ([]bool, error)) *roll {
	return &roll{ask: ask, next: map[uint64]*rollCall{}}
}

// await returns when node confirms that s is attached, when occupant reports no holder, or when ctx
// ends. If the holder changes, the new holder's node is asked.
func (r *roll) await(ctx context.Context, node uint64, s management.SessionRef, occupant func() (uint64, management.SessionRef, bool)) {
	look := time.NewTicker(occupantLook)
	defer look.Stop()
	call := r.call(node, s)
	for answered := call.answered; ; {
		select {
		case <-answered:
			if call.attached[s] {
				return
			}
			answered = nil
		case <-look.C:
			at, now, ok := occupant()
			if !ok {
				return
			}
			if answered == nil || now != s {
				node, s = at, now
				call = r.call(node, s)
				answered = call.answered
			}
		case <-ctx.Done():
			return
		}
	}
}

// call adds a session to the next question to a node.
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

// run asks a node until there is nothing more to ask it.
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
