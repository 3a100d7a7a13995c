package bridging

import (
	"context"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

var exchangeOf = groups.NewQuery("exchange", func(m *core.View, x groups.Object) core.ExchangeInfo {
	found, _ := m.Exchange(x.Vhost, x.Name)
	return found
})

// The answers to these queries depend on an amount of state that clients control. The replica
// therefore reads them in portions.
var (
	bindingsBy = groups.NewServedQuery[groups.Object, []core.BindingInfo]("bindings-by")
	demandOf   = groups.NewServedQuery[groups.Object, bridge.Demand]("queue-demand")
)

// Look returns the functions with which bridges read a vhost's state, and makes this node's replicas
// answer their queries. A bridge may still call them for a second after the vhost's replica has left
// this node.
func Look(v lookups.Vhosts, all *fragments.Service) bridge.Look {
	bindingsBy.Serve(v.Groups, readBindingsBy)
	demandOf.Serve(v.Groups, readDemand)
	return bridge.Look{
		Queue: func(vhost, name string) (d bridge.Demand) { // without a replica there is no demand here
			if home, ok := v.Home(vhost); ok && home.Fragments != "" {
				whole := session.Fragmented{Name: vhost, ID: home.ID, Fragments: home.Fragments}
				for _, x := range fragments.Ask(context.Background(), all, whole, demandOf, groups.Object{Vhost: vhost, Name: name}) {
					d.Ready += x.Ready
					d.Consumers += x.Consumers
					d.Waiting += x.Waiting
				}
			} else if r := v.Groups.Replica(home.Group); ok && r != nil {
				d, _ = readDemand(r, groups.Object{Vhost: vhost, Name: name})
			}
			return d
		},
		Exchange: func(vhost, name string) (bridge.Exchange, error) {
			e, err := lookups.Ask(v, vhost, exchangeOf, groups.Object{Vhost: vhost, Name: name})
			return bridge.Exchange{Kind: e.Type, Durable: e.Durable, AutoDelete: e.AutoDelete, Arguments: tableOf(e.Arguments)}, err
		},
		Bindings: func(vhost, exchange string) (list []bridge.Binding, err error) {
			found, err := lookups.Ask(v, vhost, bindingsBy, groups.Object{Vhost: vhost, Name: exchange})
			for _, b := range found {
				list = append(list, bridge.Binding{Destination: b.Destination, Key: b.Key, Arguments: tableOf(b.Arguments)})
			}
			return list, err
		},
	}
}

func readBindingsBy(r *groups.Replica, exchange groups.Object) ([]core.BindingInfo, error) {
	return lookups.ReadBindings(r, func(m *core.View, at *core.Place) []core.BindingInfo {
		return m.BindingsOf(exchange.Vhost, exchange.Name, at, groups.Portion)
	})
}

func readDemand(r *groups.Replica, queue groups.Object) (d bridge.Demand, err error) {
	err = r.ViewPortions(func(m *core.View, at *core.Place) {
		info, _ := m.Queue(queue.Vhost, queue.Name)
		consumers, waiting := m.CountDemand(queue.Vhost, queue.Name, at, groups.Portion)
		d.Ready = info.Ready
		d.Consumers += consumers
		d.Waiting += waiting
	})
	return d, err
}

// tableOf converts a field table for the client library that bridges use.
func tableOf(b []byte) amqp.Table {
	t, _ := message.ParseTable(b) // the state machine stores only valid tables
	return bridge.ClientValue(t).(amqp.Table)
}
