package rabbitkeys

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// peerPort is the port between RabbitMQ's nodes, which firewalls and network policies already
// admit.
const peerPort = "25672"

// cluster translates RabbitMQ's peer discovery. Nodes that were meant to form a cluster must never
// start as separate brokers.
func (t *translator) cluster() {
	if t.owns("cluster", "join") {
		return
	}
	backend := t.get("cluster_formation.peer_discovery_backend")
	if isSet(backend) && !strings.Contains(backend.Value, "classic") && backend.Value != "config" {
		if t.get("cluster_formation.target_cluster_size_hint").Value != "1" {
			t.report(blocker, backend, "nodes are not discovered: set cluster, node-id and peer, or use the Helm chart")
		}
		return
	}
	nodes, origin := t.items("cluster_formation.classic_config.nodes")
	var hosts []string
	for _, e := range nodes {
		hosts = append(hosts, e.Value[strings.IndexByte(e.Value, '@')+1:])
	}
	if len(hosts) == 0 {
		return
	}
	slices.Sort(hosts) // each node's file may list them in another order
	self := slices.IndexFunc(hosts, t.isThisHost)
	switch {
	case len(hosts) == 1 && (self == 0 || hosts[0] == "localhost"):
	case (self < 0 && t.Data != "") || len(slices.Compact(slices.Clone(hosts))) < len(hosts) || t.owns("node-id"):
		t.report(blocker, origin, "the list must name this node and give each node its own host: correct it, or set cluster, node-id and peer")
	default:
		t.members(hosts, self, origin)
	}
}

func (t *translator) isThisHost(host string) bool {
	if _, named, ok := strings.Cut(t.get("RABBITMQ_NODENAME").Value, "@"); ok {
		return host == named
	}
	return strings.HasPrefix(host+".", t.Hostname+".") || strings.HasPrefix(t.Hostname, host+".")
}

func (t *translator) members(hosts []string, self int, origin entry) {
	var members []string
	for i, host := range hosts {
		members = append(members, fmt.Sprintf("%d=%s", i+1, address(host, peerPort)))
	}
	t.set("cluster", strings.Join(members, ","), origin)
	t.set("node-id", strconv.Itoa(self+1), origin)
	t.set("peer", address(t.get("distribution.listener.interface").Value, peerPort), origin)
	t.protectPeers(origin)
}
