package rabbitkeys

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

const (
	// peerPortOffset is the distance from RABBITMQ_NODE_PORT to the port between the nodes.
	peerPortOffset = 20000
	// ordinalsProbed is the number of pods that a node looks for if the size of its cluster is unknown.
	ordinalsProbed = 7

	portVariable = "RABBITMQ_DIST_PORT"
	portKey      = "distribution.listener.port_range.min"
	backendKey   = "cluster_formation.peer_discovery_backend"
	hintKey      = "cluster_formation.target_cluster_size_hint"
)

// cluster translates RabbitMQ's peer discovery. Nodes that were meant to form a cluster must never
// start as separate brokers.
func (t *translator) cluster() {
	if t.owns("cluster", "join") {
		return
	}
	p := &discovery.Plan{Name: t.nodeName(), Port: t.distributionPort()}
	hint, size := t.sizeHint()
	origin := t.get(backendKey)
	findings := len(t.Findings)
	switch strings.TrimPrefix(origin.Value, "rabbit_peer_discovery_") {
	case "", "classic_config", "classic", "config":
		origin = t.listedNodes(p)
	case "k8s", "kubernetes":
		t.pods(p, origin, size)
	case "dns":
		if p.DNS = t.get("cluster_formation.dns.hostname").Value; p.DNS == "" {
			t.report(blocker, origin, "set cluster_formation.dns.hostname")
		}
	case "consul":
		p.Consul = t.consul(p.Name)
	default:
		if size != 1 {
			t.report(blocker, origin, "nodes are found only by a list, Kubernetes, DNS or Consul: use one of these, or set cluster, node-id and peer")
		}
	}
	discovers := len(p.Nodes) > 0 || len(p.Possible) > 0 || p.DNS != "" || p.Consul != nil
	if len(t.Findings) > findings && !discovers && size > 1 {
		t.report(blocker, hint, "the other nodes cannot be found: correct the discovery, or set the hint to 1")
	}
	p.Size = max(p.Size, size)
	if !discovers {
		p.Size = max(p.Size, 1)
	}
	if p.Size != 1 || discovers {
		origin = cmp.Or(origin, hint)
		t.protectPeers(origin)
	} else if !t.awaitsJoiners() {
		return
	}
	t.listenForPeers(p, cmp.Or(origin, entry{Key: rabbitfile.Cookie, Origin: rabbitfile.Cookie}))
	t.Formation = p
}

// awaitsJoiners reports whether a single node opens its peer port, as RabbitMQ does. A node whose AMQP
// port was moved probably runs beside RabbitMQ, which then has that port too.
func (t *translator) awaitsJoiners() bool {
	moved := t.owns("amqp") && !strings.HasSuffix(t.Own["amqp"], ":5672") && t.distributionPort() == discovery.DefaultPort
	return t.hasSecret() && t.Data != "" && (!moved || t.owns("peer") || isSet(t.get("distribution.listener.interface")))
}

// listenForPeers sets the peer port, and the address at which the other nodes reach it.
func (t *translator) listenForPeers(p *discovery.Plan, origin entry) {
	t.get(portVariable, portKey) // the port is used from here on
	if !t.owns("peer") {
		t.set("peer", address(t.get("distribution.listener.interface").Value, p.Port), origin)
		// Released versions opened this port only for a list, so no other peer can lack the cookie.
		t.ImpliedSecret = t.ImpliedSecret && len(p.Nodes) > 0 && p.Founder == ""
	}
	host, port, err := net.SplitHostPort(t.value("peer"))
	if err != nil { // the validation reports it
		port = p.Port
	}
	named := len(p.Nodes) > 0 || p.Founder != "" || strings.Contains(t.get("RABBITMQ_NODENAME").Value, "@")
	if named || host == "" || net.ParseIP(host).IsUnspecified() {
		host = discovery.Host(p.Name)
	}
	p.Address = net.JoinHostPort(host, port)
}

// nodeName returns the name that RabbitMQ's node would have.
func (t *translator) nodeName() string {
	name := cmp.Or(t.get("RABBITMQ_NODENAME").Value, "rabbit")
	if strings.Contains(name, "@") {
		return name
	}
	host := t.Hostname
	if long, _ := units.Switch(t.get("RABBITMQ_USE_LONGNAME").Value); !long {
		host, _, _ = strings.Cut(host, ".")
	}
	return name + "@" + cmp.Or(host, "localhost")
}

func (t *translator) distributionPort() string {
	if e := cmp.Or(t.entries[portVariable], t.entries[portKey]); isSet(e) {
		return e.Value
	}
	if port, err := strconv.Atoi(t.entries["RABBITMQ_NODE_PORT"].Value); err == nil && port+peerPortOffset < 1<<16 {
		return strconv.Itoa(port + peerPortOffset)
	}
	return discovery.DefaultPort
}

// sizeHint returns the hint's entry and its value, which is 0 without a hint.
func (t *translator) sizeHint() (entry, int) {
	e := t.get(hintKey)
	size, err := strconv.Atoi(e.Value)
	if isSet(e) && (err != nil || size < 0) {
		t.invalid(e, "a number of nodes")
		return e, 0
	}
	return e, min(size, placement.NodesMax)
}

// listedNodes reads the list of nodes, or the node that Bitnami's image would join. The list need not
// name this node. It returns the entry that names the nodes.
func (t *translator) listedNodes(p *discovery.Plan) entry {
	nodes, origin := t.items("cluster_formation.classic_config.nodes")
	if seed := t.get("RABBITMQ_CLUSTER_NODE_NAME"); seed.Value != "" && len(nodes) == 0 {
		nodes = []entry{seed}
		origin = seed
		p.Founder = seed.Value
	}
	var names, hosts []string
	for _, e := range nodes {
		if !slices.Contains(names, e.Value) {
			names = append(names, e.Value)
			hosts = append(hosts, discovery.Host(e.Value))
		}
	}
	slices.Sort(hosts)
	switch {
	case len(names) == 1 && hosts[0] == "localhost":
		p.Founder = ""
		return entry{}
	case len(slices.Compact(hosts)) < len(names):
		t.report(blocker, origin, "each node needs a host of its own: correct the list, or set cluster, node-id and peer")
		return origin
	}
	if t.Data == "" && len(names) > 1 { // "migrate check" prints settings that work without RabbitMQ's configuration
		listed := discovery.Plan{Name: names[0], Address: address(discovery.Host(names[0]), p.Port), Port: p.Port, Nodes: names[1:]}
		addresses, _, _ := listed.Fixed()
		var members []string
		for _, id := range slices.Sorted(maps.Keys(addresses)) {
			members = append(members, fmt.Sprintf("%d=%s", id, addresses[id]))
		}
		t.set("cluster", strings.Join(members, ","), origin)
	}
	if self := slices.IndexFunc(names, t.isThisNode); self >= 0 {
		p.Name = names[self]
		names = slices.Delete(names, self, self+1)
	}
	p.Nodes = names
	p.Size = len(names) + 1
	return origin
}

func (t *translator) isThisNode(name string) bool {
	host := discovery.Host(name)
	if _, named, ok := strings.Cut(t.get("RABBITMQ_NODENAME").Value, "@"); ok {
		return host == named
	}
	return strings.HasPrefix(host+".", t.Hostname+".") || strings.HasPrefix(t.Hostname, host+".")
}

// podName splits the name of a StatefulSet's node around its ordinal.
var podName = regexp.MustCompile(`^([^@]+@[^.]*-)(\d{1,6})(\..*)?$`)

// pods derives the names of the other pods from this node's name. The Kubernetes API is not used.
func (t *translator) pods(p *discovery.Plan, backend entry, size int) {
	const keys = "cluster_formation.k8s."
	prefix, host, _ := strings.Cut(p.Name, "@")
	name := p.Name
	if net.ParseIP(host) != nil { // a pod's IP address changes at each start, but its host name does not
		host, _, _ = strings.Cut(t.Hostname, ".")
	}
	if !strings.Contains(host, ".") && (host != discovery.Host(name) || !strings.Contains(t.get("RABBITMQ_NODENAME").Value, "@")) {
		name = prefix + "@" + host + t.podDomain()
	}
	parts := podName.FindStringSubmatch(name)
	p.Founder = t.get(keys + "seed_node").Value
	if parts == nil {
		switch {
		case p.Founder != "" && p.Founder != p.Name:
			p.Nodes = []string{p.Founder}
			p.Size = 2
		case p.Founder == "" && size != 1 && t.Data != "":
			t.report(blocker, backend, "the node's name "+name+" has no ordinal: use a StatefulSet, or set cluster_formation.k8s.seed_node")
		}
		return
	}
	startEntry := t.get(keys + "ordinal_start")
	start, err := strconv.Atoi(cmp.Or(startEntry.Value, "0"))
	own, _ := strconv.Atoi(parts[2])
	if err != nil || start < 0 || own < start || own-start >= placement.NodesMax {
		t.invalid(cmp.Or(startEntry, backend), "usable with the ordinal of "+name)
		return
	}
	pod := func(i int) string { return parts[1] + strconv.Itoa(start+i) + parts[3] }
	p.Name = name
	p.Founder = cmp.Or(p.Founder, pod(0))
	known := max(size, own-start+1)
	if size > 0 || known > 1 {
		p.Size = known
	}
	for i := range max(known, ordinalsProbed) {
		switch {
		case pod(i) == name:
		case i < known:
			p.Nodes = append(p.Nodes, pod(i))
		case size == 0:
			p.Possible = append(p.Possible, pod(i))
		}
	}
	if p.Founder != name && !slices.Contains(p.Nodes, p.Founder) {
		p.Nodes = append(p.Nodes, p.Founder)
	}
}

// podDomain returns the text that follows a pod's host name in its DNS name.
func (t *translator) podDomain() string {
	if e := t.get("cluster_formation.k8s.hostname_suffix", "cluster_formation.k8s.service_name"); e.Value != "" {
		return "." + strings.TrimPrefix(e.Value, ".")
	}
	return ""
}
