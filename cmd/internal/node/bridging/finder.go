package bridging

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// rowsAtOnce is the number of exchanges that one read examines while it blocks a group.
const rowsAtOnce = 1024

// Options configure NewFinder.
type Options struct {
	Groups *groups.Set
	// ReadyIn returns nil if the node serves clients in a group, whatever the state of the others.
	ReadyIn   func(group uint64) error
	VhostHome func(vhost string) (session.Home, bool)
	// IsAdministrator reports whether the stored owner of a bridge has the rights of an administrator.
	IsAdministrator func(owner string) bool
}

// Finder finds the configured shovels and federation links.
type Finder struct {
	o         Options
	groups    *groups.Set
	federates map[string]federated   // by vhost
	last      map[bridge.Bridge]bool // the result of Known
}

// NewFinder returns a Finder.
func NewFinder(o Options) *Finder {
	return &Finder{o: o, groups: o.Groups, federates: map[string]federated{}}
}

// Known returns the bridges of this node's replicas, and for each whether this node runs it.
// It leaves out the data groups that are out of service, so that those stop only their own bridges.
func (f *Finder) Known() map[bridge.Bridge]bool {
	if f.o.ReadyIn(groups.System) != nil || f.groups.IsStandby() {
		return nil
	}
	known := map[bridge.Bridge]bool{}
	read := map[uint64]bool{}
	incomplete := false
	held := f.groups.Held()
	for _, group := range f.groups.Data() {
		if f.o.ReadyIn(group) != nil {
			incomplete = true
			continue
		}
		var list []bridge.Bridge
		read[group] = f.groups.View(group, func(m *core.View) {
			for _, p := range m.AllVhostParameters() {
				list = append(list, bridge.Stored(m, p))
			}
		})
		if len(list) == 0 {
			continue
		}
		leads := f.groups.Leads(group)
		federates := map[string][]bridge.Bridge{}
		for _, b := range list {
			home, ok := f.o.VhostHome(b.Vhost)
			switch b.VhostID = home.ID; {
			case !ok, b.Component == bridge.ComponentAgreed:
			case b.Component == bridge.ComponentShovel, b.Component == bridge.ComponentMigration:
				b.Held = held
				known[b] = leads
			default:
				federates[b.Vhost] = append(federates[b.Vhost], b)
			}
		}
		for vhost, parameters := range federates {
			resources, ok := f.federated(group, vhost)
			read[group] = read[group] && ok
			for _, link := range bridge.Links(parameters, resources, f.o.IsAdministrator) {
				link.Held = held
				known[link] = leads
			}
		}
	}
	// A bridge that is missing counts as deleted, and removes its queue at the other broker. One
	// whose replica has left this node, or which may be in a group that was left out, only stops here.
	for b, ran := range f.last {
		_, found := known[b]
		home, ok := f.o.VhostHome(b.Vhost)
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
func (f *Finder) federated(group uint64, vhost string) ([]bridge.Federated, bool) {
	if known := f.federates[vhost]; time.Now().Before(known.until) {
		return known.list, true
	}
	list := []bridge.Federated{}
	policies := map[string]bridge.Federated{}
	ok := f.groups.View(group, func(m *core.View) {
		for _, p := range m.Policies(vhost) {
			if keys := bridge.FederationKeys(p); len(keys) > 0 {
				policies[p.Name] = bridge.Federated{Keys: keys, Author: bridge.PolicyAuthor(m, p)}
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
		ok = f.groups.View(group, func(m *core.View) {
			for _, x := range m.Exchanges(vhost, &at, rowsAtOnce) {
				if !x.Internal {
					add(x.Name, x.Policy, false)
				}
			}
		})
	}
	for at := (core.Place{}); ok && len(policies) > 0 && !at.Ended(); {
		ok = f.groups.View(group, func(m *core.View) {
			for _, q := range m.Queues(vhost, &at, rowsAtOnce/4) {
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
