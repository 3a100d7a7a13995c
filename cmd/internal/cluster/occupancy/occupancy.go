package occupancy

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session"
)

const (
	occupantPoll = 50 * time.Millisecond // the interval between checks whether a queue is free
	rollTimeout  = time.Second           // limits the wait for another node's response
	// holderWait is how long, within one Raft term, a client waits to learn whether the holder of an
	// exclusive queue is still connected. A leader declares a dead node down well before that, but
	// each new leader starts counting again.
	holderWait = 10 * time.Second
	// WaitMax is the limit that callers put on the whole wait, across leader changes.
	WaitMax = time.Minute
)

// Options configure New.
type Options struct {
	Groups    *groups.Set
	Broker    *session.Broker
	Logger    *slog.Logger
	VhostHome func(vhost string) (session.Home, bool)
	Drained   func() error // returns why this node takes no clients, or nil
}

// Service checks with other nodes whether the holder of an exclusive queue or of a client id is
// still connected.
type Service struct {
	groups    *groups.Set
	broker    *session.Broker
	vhostHome func(vhost string) (session.Home, bool)
	drained   func() error
	roll      *roll
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{groups: o.Groups, broker: o.Broker, vhostHome: o.VhostHome, drained: o.Drained}
	s.roll = newRoll(func(ctx context.Context, node uint64, sessions []SessionRef) (attached []bool, err error) {
		defer panics.Recover(o.Logger, panics.Peer, nil)
		return attachedMethod.Call(ctx, o.Groups.Peers(), node, attachedRequest{Sessions: sessions})
	})
	attachedMethod.Serve(o.Groups.Peers(), s.attachedHere)
	return s
}

// attachedHere reports for each session whether it is attached to this node.
func (s *Service) attachedHere(q attachedRequest) []bool {
	here := make([]bool, len(q.Sessions))
	for i, ref := range q.Sessions {
		here[i] = s.broker.Attached(ref.Group, ref.Session)
	}
	return here
}

// sighting is the result of one lookup of the session that holds an exclusive queue or a client id.
type sighting struct {
	node    uint64 // 0 if no other node has a holder
	session SessionRef
	term    uint64 // the group's Raft term at the lookup
	failed  bool   // the group did not answer, so there may be a holder
}

func (s sighting) free() bool { return s.node == 0 && !s.failed }

// occupant looks for an anonymous or exact session that holds an exclusive queue. An anonymous holder
// on this node does not count: its end precedes this node's later declarations in the log.
func (s *Service) occupant(vhost, queue string) sighting {
	home, ok := s.vhostHome(vhost)
	if queue == "" || !ok || home.Fragments != "" {
		return sighting{}
	}
	return s.holder(home.Group, occupantOf, groups.Object{Vhost: vhost, Name: queue})
}

// holder is the session that holds an exclusive queue or a client id, and its node.
type holder struct{ Session, Node uint64 }

var (
	occupantOf = groups.NewQuery("occupant", func(m *core.View, x groups.Object) (h holder) {
		h.Session, h.Node = m.Occupant(x.Vhost, x.Name)
		return h
	})
	isExact = groups.NewQuery("is-exact-session", func(m *core.View, id uint64) bool {
		x, _ := m.SessionByID(id)
		return strings.HasPrefix(x.Key, entry.ExactPrefix)
	})
	soleClientOf = groups.NewQuery("sole-client", func(m *core.View, x groups.Object) (h holder) {
		h.Session, h.Node = m.SoleClient(x.Vhost, x.Name)
		return h
	})
)

func (s *Service) holder(group uint64, q *groups.Query[groups.Object, holder], of groups.Object) sighting {
	ctx, cancel := context.WithTimeout(context.Background(), rollTimeout)
	defer cancel()
	h, err := q.Ask(ctx, s.groups, group, of)
	if h.Node == s.groups.Self() && !s.broker.Attached(group, h.Session) {
		if exact, _ := isExact.Ask(ctx, s.groups, group, h.Session); exact { // its detach is on the way, and will not end it
			h.Node = core.NoNode
		}
	}
	if err == nil && (h.Node == 0 || h.Node == s.groups.Self()) {
		return sighting{}
	}
	return sighting{h.Node, SessionRef{Group: group, Session: h.Session}, s.groups.Status(group).Term, err != nil}
}

// Occupied returns a function that waits until an exclusive queue is free, or its holder is known
// to be still connected. It returns nil if the queue is free.
func (s *Service) Occupied(vhost, queue string) (wait func(context.Context)) {
	first := s.occupant(vhost, queue)
	if first.free() {
		return nil
	}
	return func(ctx context.Context) {
		s.roll.await(ctx, first, func() sighting { return s.occupant(vhost, queue) })
	}
}

// clientIDWait bounds one wait to learn whether the connection that has a client id still exists.
const clientIDWait = 4 * time.Second

// Attach attaches a connection. If its client id is taken, the holder may be on a node that
// has died, so it waits for the holder's node and tries once more.
func (s *Service) Attach(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
	if err := s.drained(); err != nil {
		return nil, &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	attach := endpoint.Sessions(s.broker)
	attached, err := attach(ctx, a, e)
	var refusal *session.Error
	if a.Client == nil || !errors.As(err, &refusal) || refusal.Code != core.CodePreconditionFailed {
		return attached, err
	}
	wait, cancel := context.WithTimeout(ctx, clientIDWait)
	defer cancel()
	s.awaitClientID(wait, a.Vhost, session.ClientDigest(a.ClientID))
	return attach(ctx, a, e)
}

// awaitClientID waits until a client id is free, or the node of the connection that has it confirms
// that connection.
func (s *Service) awaitClientID(ctx context.Context, vhost, digest string) {
	holder := func() (seen sighting) {
		home, ok := s.vhostHome(vhost)
		if !ok {
			return seen
		}
		for _, group := range home.Groups() {
			if seen = s.holder(group, soleClientOf, groups.Object{Vhost: vhost, Name: digest}); !seen.free() {
				break
			}
		}
		return seen
	}
	if first := holder(); !first.free() {
		s.roll.await(ctx, first, holder)
	}
}
