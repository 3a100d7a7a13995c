package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// source is a way for nodes to find each other. It fills in the plan of one node of a site.
type source struct {
	name string
	fill func(p *discovery.Plan, self int, names []string)
}

var (
	byList = source{"a list", func(p *discovery.Plan, self int, names []string) {
		p.Nodes = slices.Delete(slices.Clone(names), self, self+1)
		p.Size = len(names)
	}}
	byOrdinals = source{"ordinals and a size", func(p *discovery.Plan, self int, names []string) {
		byList.fill(p, self, names)
		p.Founder = names[0]
	}}
	byOrdinalsAlone = source{"ordinals without a size", func(p *discovery.Plan, self int, names []string) {
		p.Nodes = names[:self]
		p.Possible = names[self+1:]
		p.Founder = names[0]
		if self > 0 {
			p.Size = self + 1
		}
	}}
	byDNS        = source{"DNS", func(p *discovery.Plan, _ int, _ []string) { p.DNS = serviceName }}
	byDNSAndSize = source{"DNS and a size", func(p *discovery.Plan, _ int, names []string) {
		p.DNS = serviceName
		p.Size = len(names)
	}}
	byConsul = source{"Consul", func(p *discovery.Plan, _ int, _ []string) {
		p.Consul = &discovery.Consul{URL: "http://consul:8500", Service: serviceName, ID: p.Name, TTL: consulTTL}
	}}
	byScript = source{"join_cluster", func(p *discovery.Plan, _ int, _ []string) { p.Size = 1 }}
)

const (
	serviceName = "brokers"
	consulTTL   = 30 * time.Second
)

// addDiscoveringSite adds a site whose nodes have no ids and no list of members, as with RabbitMQ's
// configuration. They are not started yet.
func (w *World) addDiscoveringSite(nodes int, by source) *Site {
	w.Eventf("shape: %d nodes find each other by %s", nodes, by.name)
	s := w.AddSite("a", nodes)
	var names []string
	for _, n := range s.Nodes {
		names = append(names, n.rabbitName())
	}
	for i, n := range s.Nodes {
		plan := &discovery.Plan{Name: names[i], Address: n.Config.Peer, Port: peerPort[1:]}
		by.fill(plan, i, names)
		n.Config.Cluster = ""
		n.Config.NodeID = 1
		n.Config.RabbitMQ.Translated = &rabbitkeys.Result{Formation: plan}
	}
	if s.Nodes[0].Config.RabbitMQ.Formation().Consul != nil {
		w.Serve("consul", ":8500", newConsul())
	}
	return s
}

func (n *Node) rabbitName() string { return "rabbit@" + n.Name }

// replaceDisk gives a stopped node an empty disk.
func (n *Node) replaceDisk() {
	n.world.Eventf("%s gets an empty disk", n.Name)
	n.disk = pagecache.New(n.world.Random("new disk of " + n.Name).Uint64())
}

// LookupNetIP resolves serviceName to the nodes that have ever started.
func (n tappedNetwork) LookupNetIP(ctx context.Context, network, host string) (all []netip.Addr, err error) {
	if err := n.process.world.awaitDNS(ctx, host); err != nil {
		return nil, err
	}
	if host != serviceName {
		return n.Host.LookupNetIP(ctx, network, host)
	}
	for _, node := range n.process.node.Site.Nodes {
		if node.published.Load() {
			ips, _ := n.Host.LookupNetIP(ctx, network, node.Name) // a machine that has started exists
			all = append(all, ips...)
		}
	}
	if len(all) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return all, nil
}

// newConsul returns the part of a Consul agent that the nodes use.
func newConsul() http.Handler {
	type service struct {
		ID     string
		Meta   map[string]string
		passes time.Time // until then
	}
	var mu sync.Mutex
	services := map[string]*service{}
	routes := http.NewServeMux()
	routes.HandleFunc("PUT /v1/agent/service/register", func(w http.ResponseWriter, r *http.Request) {
		s := &service{passes: time.Now().Add(consulTTL)}
		if err := json.NewDecoder(r.Body).Decode(s); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		services[s.ID] = s
	})
	routes.HandleFunc("PUT /v1/agent/check/{result}/{check}", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		switch s := services[strings.TrimPrefix(r.PathValue("check"), "service:")]; {
		case s == nil:
			http.NotFound(w, r)
		case r.PathValue("result") == "pass":
			s.passes = time.Now().Add(consulTTL)
		default:
			s.passes = time.Time{}
		}
	})
	routes.HandleFunc("GET /v1/health/service/"+serviceName, func(w http.ResponseWriter, _ *http.Request) {
		var entries []string
		mu.Lock()
		for _, id := range slices.Sorted(maps.Keys(services)) {
			status := "critical"
			if time.Now().Before(services[id].passes) {
				status = "passing"
			}
			text, _ := json.Marshal(services[id]) // it has only texts
			entries = append(entries, fmt.Sprintf(`{"Service":%s,"Checks":[{"Status":%q}]}`, text, status))
		}
		mu.Unlock()
		fmt.Fprintf(w, "[%s]", strings.Join(entries, ","))
	})
	return routes
}
