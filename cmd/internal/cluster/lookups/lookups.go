package lookups

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// names are the arguments of a query: a vhost, then names within it.
type names [4]string

var sessionPolicyQuery = groups.NewQuery("session-policy", func(m *core.View, x names) core.SessionPolicy {
	return m.SessionPolicy(x[0], x[1], x[2])
})

var presenceQuery = groups.NewQuery("presence", func(m *core.View, x names) core.Presence { return m.Presence(x[0], x[1]) })

var namesakesQuery = groups.NewQuery("namesakes", func(m *core.View, x names) []core.Namesake {
	return m.Namesakes(x[0], x[1], x[2], x[3])
})

// Service reads group state for the broker, and caches the results that are needed for every
// message.
type Service struct {
	groups *groups.Set
	home   func(vhost string) (session.Home, bool)

	exchangeTypes queryCache[groups.Object, groups.Found[string]]
	tracePolicies queryCache[names, tracePolicy]
	traces        atomic.Pointer[tracePolicies] // for the local replicas; nil if no policy configures tracing
}

// New returns a Service, and makes this node's replicas answer its queries. home returns a vhost's
// id, and the group from which its topology is to be read.
func New(set *groups.Set, home func(vhost string) (session.Home, bool)) *Service {
	heldFromQuery.Serve(set, readHeldFrom)
	bindingsBetween.Serve(set, readBindingsBetween)
	sessionQueues.Serve(set, readSessionQueues)
	usageOf.Serve(set, readUsage)
	return &Service{groups: set, home: home}
}

// ReplicaOf returns the group of a vhost, or nil.
func (s *Service) ReplicaOf(vhost string) *groups.Replica {
	if home, ok := s.home(vhost); ok {
		return s.groups.Replica(home.Group)
	}
	return nil
}

// IsTopic reports whether an exchange is a topic exchange or is not known yet: a publish that
// directly follows the exchange's declaration is checked before that is applied.
func (s *Service) IsTopic(vhost, exchange string) bool {
	kind, known := s.ExchangeType(vhost, exchange)
	return !known || kind == "topic"
}

// ExchangeType returns the type of an exchange, and whether the exchange is known.
func (s *Service) ExchangeType(vhost, exchange string) (kind string, known bool) {
	r := s.ReplicaOf(vhost)
	if r == nil {
		return "", false
	}
	x := s.exchangeTypes.ask(s.groups, r, groups.ExchangeType, groups.Object{Vhost: vhost, Name: exchange},
		func(x groups.Found[string]) time.Duration {
			if x.OK {
				return withSummary
			}
			return notCached
		})
	return x.Value, x.OK
}

// HeldFrom returns the queues from which a named session has unsettled deliveries.
func (s *Service) HeldFrom(vhost, user, owner, key string) ([]string, error) {
	r := s.ReplicaOf(vhost)
	if r == nil {
		return nil, nil
	}
	return heldFromQuery.Ask(context.Background(), s.groups, r.ID, names{vhost, user, owner, key})
}

// Namesakes returns the sessions that other users have under a key, unless the user has one too.
func (s *Service) Namesakes(group uint64, vhost, user, owner, key string) ([]core.Namesake, error) {
	return namesakesQuery.Ask(context.Background(), s.groups, group, names{vhost, user, owner, key})
}

// SessionQueues returns the queues that a session uses.
func (s *Service) SessionQueues(group uint64, vhost string, session uint64) (core.SessionQueues, error) {
	return sessionQueues.Ask(context.Background(), s.groups, group, sessionIn{vhost, session})
}

// Presence looks up the object that a command would create. If no replica answers, the object is
// treated as new.
func (s *Service) Presence(vhost string, group uint64, cmd entry.Command) core.Presence {
	p, err := presenceQuery.Ask(context.Background(), s.groups, group, names{vhost, string(entry.Append(nil, cmd))})
	if err != nil {
		return core.Presence{}
	}
	return p
}

// SessionPolicy returns the session settings that a vhost's policies give to a connection.
func (s *Service) SessionPolicy(vhost, user, connectionName string) (core.SessionPolicy, error) {
	r := s.ReplicaOf(vhost)
	if r == nil {
		return session.NoPolicy, nil
	}
	if summary := r.Summary(); summary != nil && !summary.Traits(vhost).SessionPolicies {
		return session.NoPolicy, nil
	}
	return sessionPolicyQuery.Ask(context.Background(), s.groups, r.ID, names{vhost, user, connectionName})
}
