package node

import (
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// look is what clients are told of a vhost's things over AMQP 1.0.
func (n *Node) look() endpoint.Look {
	return endpoint.Look{
		Lineage: func(vhost string, stream uint64) (l core.Lineage, known bool) {
			n.viewVhost(vhost, func(m *core.Machine) { l, known = m.Lineage(vhost, stream) })
			return l, known
		},
		Queue: func(vhost, name string) (q endpoint.Queue, there bool) {
			home, _ := n.vhostHome(vhost)
			n.viewVhost(vhost, func(m *core.Machine) { q.QueueInfo, there = m.Queue(vhost, name) })
			if !there {
				return q, false
			}
			q.Type = core.QueueType(q.Arguments)
			status := n.groups.Status(home.Group)
			q.Leader = api.NodeName(status.Leader)
			for _, id := range status.Voters {
				q.Replicas = append(q.Replicas, api.NodeName(id))
			}
			return q, true
		},
		Exchange: func(vhost, name string) (there bool) {
			n.viewVhost(vhost, func(m *core.Machine) { _, there = m.ExchangeType(vhost, name) })
			return there
		},
		Bindings: func(vhost, source, destination string, toQueue bool) (list []core.BindingInfo) {
			n.viewVhost(vhost, func(m *core.Machine) { list = m.BindingsFrom(vhost, source, destination, toQueue) })
			return list
		},
		BindingsTo: func(vhost, queue string) (list []core.BindingInfo) {
			n.viewVhost(vhost, func(m *core.Machine) { list = m.BindingsTo(vhost, queue, true, &core.Place{}, 100) })
			return list
		},
	}
}

// viewVhost looks into the group that has a vhost, if one has.
func (n *Node) viewVhost(vhost string, f func(*core.Machine)) {
	if home, ok := n.vhostHome(vhost); ok {
		n.groups.View(home.Group, f)
	}
}
