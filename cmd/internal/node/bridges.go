package node

import (
	"context"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// A bridge runs on the leader of its vhost's group. It reaches this cluster through a connection
// within the process, which logs in as the bridge's owner without a password.

func (n *Node) openBridges() error {
	guard, err := bridge.NewGuard(n.cfg.BridgeHostList())
	if err != nil {
		return err // config.Validate has checked the list
	}
	guard.UseNetwork(n.o.host())
	n.bridges = bridge.New(bridge.Options{
		Guard:   guard,
		Rights:  n.bridgeRights(),
		Known:   n.newBridgeFinder().knownBridges,
		Look:    bridgesLook(vhostReader{n.groups, n.VhostHome}, n.fragments),
		Here:    n.enter,
		Cluster: n.ClusterID,
		Logger:  n.log,
	})
	return nil
}

// bridgeFinder finds the configured shovels and federation links. Only the supervisor's goroutine
// uses it.
type bridgeFinder struct {
	groups          *groups.Set
	readyIn         func(ids []uint64) error
	outOfService    func(group uint64) bool
	vhostHome       func(vhost string) (session.Home, bool)
	isAdministrator func(user string) bool
	federates       map[string]federated   // by vhost
	last            map[bridge.Bridge]bool // the result of knownBridges
}

func (n *Node) newBridgeFinder() *bridgeFinder {
	return &bridgeFinder{
		groups:          n.groups,
		readyIn:         n.readyIn,
		outOfService:    n.outOfService,
		vhostHome:       n.VhostHome,
		isAdministrator: n.accounts.OwnerAdministers,
		federates:       map[string]federated{},
	}
}

// knownBridges returns the bridges of this node's replicas, and for each whether this node runs it.
// It leaves out the data groups that are out of service, so that those stop only their own bridges.
func (f *bridgeFinder) knownBridges() map[bridge.Bridge]bool {
	if f.readyIn([]uint64{groups.System}) != nil || f.groups.IsStandby() {
		return nil
	}
	known := map[bridge.Bridge]bool{}
	read := map[uint64]bool{}
	incomplete := false
	for _, group := range f.groups.Data() {
		if f.outOfService(group) {
			incomplete = true
			continue
		}
		var list []bridge.Bridge
		read[group] = f.groups.View(group, func(m *core.Machine) {
			for _, p := range m.AllVhostParameters() {
				list = append(list, management.BridgeOf(m, p))
			}
		})
		if len(list) == 0 {
			continue
		}
		leads := f.groups.Leads(group)
		federates := map[string][]bridge.Bridge{}
		for _, b := range list {
			home, ok := f.vhostHome(b.Vhost)
			switch b.VhostID = home.ID; {
			case !ok:
			case b.Component == bridge.ComponentShovel:
				known[b] = leads
			default:
				federates[b.Vhost] = append(federates[b.Vhost], b)
			}
		}
		for vhost, parameters := range federates {
			resources, ok := f.federated(group, vhost)
			read[group] = read[group] && ok
			for _, link := range bridge.Links(parameters, resources, f.isAdministrator) {
				known[link] = leads
			}
		}
	}
	// A bridge that is missing counts as deleted, and removes its queue at the other broker. One
	// whose replica has left this node, or which may be in a group that was left out, only stops here.
	for b, ran := range f.last {
		_, found := known[b]
		home, ok := f.vhostHome(b.Vhost)
		left := ok && !read[home.Group]
		if ran && (left || (incomplete && !found)) {
			known[b] = false
		}
	}
	f.last = known
	return known
}

// federatedFor is how long the list of a vhost's federated exchanges and queues is cached, because
// listing all queues is slow.
const federatedFor = 3 * time.Second

type federated struct {
	list  []bridge.Federated
	until time.Time
}

// federated returns the exchanges and queues of a vhost that a policy federates, and false if the
// replica has left this node.
func (f *bridgeFinder) federated(group uint64, vhost string) ([]bridge.Federated, bool) {
	if known := f.federates[vhost]; time.Now().Before(known.until) {
		return known.list, true
	}
	list := []bridge.Federated{}
	policies := map[string]bridge.Federated{}
	ok := f.groups.View(group, func(m *core.Machine) {
		for _, p := range m.Policies(vhost) {
			if keys := management.FederationKeys(p); len(keys) > 0 {
				policies[p.Name] = bridge.Federated{Keys: keys, Author: management.PolicyAuthor(m, p)}
			}
		}
	})
	add := func(name, policy string, queue bool) {
		if x, federates := policies[policy]; federates {
			x.Name = name
			x.Queue = queue
			list = append(list, x)
		}
	}
	for at := (core.Place{}); ok && len(policies) > 0 && !at.Ended(); {
		ok = f.groups.View(group, func(m *core.Machine) {
			for _, x := range m.Exchanges(vhost, &at, sessionsAtOnce) {
				if !x.Internal {
					add(x.Name, x.Policy, false)
				}
			}
		})
	}
	for at := (core.Place{}); ok && len(policies) > 0 && !at.Ended(); {
		ok = f.groups.View(group, func(m *core.Machine) {
			for _, q := range m.Queues(vhost, &at, sessionsAtOnce/4) {
				if !q.Exclusive {
					add(q.Name, q.Policy, true)
				}
			}
		})
	}
	if !ok {
		return nil, false
	}
	f.federates[vhost] = federated{list, time.Now().Add(federatedFor)}
	return list, true
}

var exchangeOf = groups.NewQuery("exchange", func(m *core.Machine, x groups.Object) core.ExchangeInfo {
	found, _ := m.Exchange(x.Vhost, x.Name)
	return found
})

// bridgesLook returns the functions with which bridges read a vhost's state. A bridge may still
// call them for a second after the vhost's replica has left this node.
func bridgesLook(v vhostReader, all *fragments.Service) bridge.Look {
	return bridge.Look{
		Queue: func(vhost, name string) (d bridge.Demand) { // without a replica there is no demand here
			if home, ok := v.home(vhost); ok && home.Fragments != "" {
				whole := session.Fragmented{Name: vhost, ID: home.ID, Fragments: home.Fragments}
				for _, x := range fragments.Ask(context.Background(), all, whole, demandOf, groups.Object{Vhost: vhost, Name: name}) {
					d.Ready += x.Ready
					d.Consumers += x.Consumers
					d.Waiting += x.Waiting
				}
			} else if r := v.groups.Replica(home.Group); ok && r != nil {
				d, _ = readDemand(r, groups.Object{Vhost: vhost, Name: name})
			}
			return d
		},
		Exchange: func(vhost, name string) (bridge.Exchange, error) {
			e, err := askVhost(v, vhost, exchangeOf, groups.Object{Vhost: vhost, Name: name})
			return bridge.Exchange{Kind: e.Type, Durable: e.Durable, AutoDelete: e.AutoDelete, Arguments: tableOf(e.Arguments)}, err
		},
		Bindings: func(vhost, exchange string) (list []bridge.Binding, err error) {
			found, err := askVhost(v, vhost, bindingsBy, groups.Object{Vhost: vhost, Name: exchange})
			for _, b := range found {
				list = append(list, bridge.Binding{Destination: b.Destination, Key: b.Key, Arguments: tableOf(b.Arguments)})
			}
			return list, err
		},
	}
}

// tableOf converts a field table for the client library that bridges use.
func tableOf(b []byte) amqp.Table {
	t, _ := message.ParseTable(b) // the state machine stores only valid tables
	return bridge.ClientValue(t).(amqp.Table)
}
