package lookups

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// lookupTimeout bounds a lookup in a remote group. It leaves time to try another replica if one
// does not respond.
const lookupTimeout = 10 * time.Second

// Vhosts reads vhosts, wherever their groups are.
type Vhosts struct {
	Groups *groups.Set
	Home   func(vhost string) (session.Home, bool)
}

// Ask puts a query to the group of a vhost. It returns the zero value if there is no such
// vhost.
func Ask[A, R any](v Vhosts, vhost string, q *groups.Query[A, R], args A) (result R, err error) {
	home, ok := v.Home(vhost)
	if !ok {
		return result, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	if result, err = q.Ask(ctx, v.Groups, home.Group, args); err != nil {
		err = fmt.Errorf("vhost '%s' is %w", vhost, err)
	}
	return result, err
}

type (
	streamName struct {
		Vhost  string
		Stream uint64
	}
	bindingEnds struct {
		Vhost, Source, Destination string
		ToQueue                    bool
	}
)

var (
	lineageOf = groups.NewQuery("lineage", func(m *core.View, x streamName) groups.Found[core.Lineage] {
		return groups.Find(m.Lineage(x.Vhost, x.Stream))
	})
	firstBindingsTo = groups.NewQuery("first-bindings-to", func(m *core.View, x groups.Object) []core.BindingInfo {
		return m.BindingsTo(x.Vhost, x.Name, true, &core.Place{}, 100)
	})
)

// connectionLookups reads a vhost's state on behalf of one client connection.
type connectionLookups struct {
	Vhosts
	fragments    session.Fragments
	exchangeType func(vhost, exchange string) (kind string, known bool) // uses the node's cache
	input        func() uint64
	failed       func(error)
	covered      *atomic.Uint64 // the count of input before the last catch-up began
}

// catchUp makes the next lookups show every change that the client can have known of when it sent its input. Without
// it, an object that another node has just made would be missing, and a subscription could be deleted as outdated.
func (l *connectionLookups) catchUp(vhost string) {
	input := l.input()
	home, ok := l.Home(vhost)
	if !ok || l.covered.Load() == input {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	if _, err := l.Groups.CatchUp(ctx, home.Group); err != nil {
		l.failed(fmt.Errorf("vhost '%s' is unavailable: %w", vhost, err))
	}
	l.covered.Store(input)
}

func lookUp[A, R any](l *connectionLookups, vhost string, q *groups.Query[A, R], args A) R {
	result, err := Ask(l.Vhosts, vhost, q, args)
	if err != nil {
		l.failed(err)
	}
	return result
}

// ForConnection returns the lookups of one client connection. input counts its input, and failed receives the error
// of a lookup that no replica has answered.
func (s *Service) ForConnection(fragments session.Fragments, input func() uint64, failed func(error)) endpoint.Look {
	l := &connectionLookups{Vhosts{s.groups, s.home}, fragments, s.ExchangeType, input, failed, new(atomic.Uint64)}
	return endpoint.Look{
		Queue: l.queue, Exchange: l.exchange,
		Lineage: func(vhost string, stream uint64) (core.Lineage, bool) {
			x := lookUp(l, vhost, lineageOf, streamName{vhost, stream})
			return x.Value, x.OK
		},
		FragmentLineage: func(vhost string, group uint64) core.Lineage {
			own := *l
			own.Home = func(string) (session.Home, bool) { return session.Home{Group: group}, true }
			return lookUp(&own, vhost, lineageOf, streamName{vhost, 0}).Value
		},
		Bindings: func(vhost, source, destination string, toQueue bool) []core.BindingInfo {
			l.catchUp(vhost)
			return lookUp(l, vhost, bindingsBetween, bindingEnds{vhost, source, destination, toQueue})
		},
		BindingsTo: func(vhost, queue string) []core.BindingInfo {
			l.catchUp(vhost)
			return lookUp(l, vhost, firstBindingsTo, groups.Object{Vhost: vhost, Name: queue})
		},
	}
}

func (l *connectionLookups) queue(vhost, name string) (endpoint.Queue, bool) {
	if name == "" { // the AMQP address names an exchange, not a queue
		return endpoint.Queue{}, false
	}
	l.catchUp(vhost)
	x := lookUp(l, vhost, groups.Queue, groups.Object{Vhost: vhost, Name: name})
	if !x.OK {
		return endpoint.Queue{}, false
	}
	home, _ := l.Home(vhost)
	if home.Fragments != "" {
		if sum, ok := l.fragments.Queue(context.Background(), session.Fragmented{
			Name:      vhost,
			ID:        home.ID,
			Fragments: home.Fragments,
		}, name); ok {
			x.Value = sum
		}
	}
	status := l.Groups.Status(home.Group)
	q := endpoint.Queue{QueueInfo: x.Value, Type: core.QueueType(x.Value.Arguments), Leader: api.NodeName(status.Leader)}
	for _, id := range status.Voters {
		q.Replicas = append(q.Replicas, api.NodeName(id))
	}
	return q, true
}

func (l *connectionLookups) exchange(vhost, name string) bool {
	if _, known := l.exchangeType(vhost, name); known { // the state machine refuses a publish if the exchange is gone
		return true
	}
	l.catchUp(vhost)
	return lookUp(l, vhost, groups.ExchangeType, groups.Object{Vhost: vhost, Name: name}).OK
}
