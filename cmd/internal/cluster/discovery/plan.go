package discovery

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// DefaultPort is the port between RabbitMQ's nodes, which firewalls and network policies already admit.
const DefaultPort = "25672"

// Plan says where a node looks for its peers. Nodes are given by RabbitMQ's names, such as
// rabbit@host. If it names no other nodes and no registry, the node starts alone, and others may join it.
type Plan struct {
	Name    string // of this node
	Address string // at which the other nodes reach this one
	Port    string // the peer port of the other nodes
	Size    int    // the number of nodes that the cluster is meant to have; 0 if unknown

	Nodes    []string // the other nodes that are known to belong to the cluster
	Possible []string // nodes that may not exist
	Founder  string   // the only node that may found the cluster; "" if any may
	DNS      string   // a host name that resolves to the nodes' IP addresses
	Consul   *Consul
}

// Host returns the host in a node's name.
func Host(name string) string { return name[strings.IndexByte(name, '@')+1:] }

// AddressOf returns the peer address of a node. The name may end in a port.
func (p *Plan) AddressOf(name string) string {
	if name == p.Name {
		return p.Address
	}
	if _, _, err := net.SplitHostPort(Host(name)); err == nil {
		return Host(name)
	}
	return net.JoinHostPort(Host(name), p.Port)
}

// NameOf returns the name of the node at a peer address. A node that is not listed is assumed to
// have this node's prefix.
func (p *Plan) NameOf(address string) string {
	for _, name := range slices.Concat([]string{p.Name}, p.Nodes) {
		if p.AddressOf(name) == address {
			return name
		}
	}
	prefix, _, _ := strings.Cut(p.Name, "@")
	host, port, _ := net.SplitHostPort(address) // a member's address was validated
	if port != p.Port {
		host = address
	}
	return prefix + "@" + host
}

// Fixed returns the nodes' addresses by id, and this node's id. The ids follow the alphabetical order of
// the hosts. ok is false unless the plan names all nodes.
func (p *Plan) Fixed() (members map[uint64]string, id uint64, ok bool) {
	names := slices.Concat([]string{p.Name}, p.Nodes)
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(Host(a), Host(b)) })
	members = map[uint64]string{}
	for i, name := range names {
		members[uint64(i+1)] = p.AddressOf(name)
	}
	return members, uint64(slices.Index(names, p.Name) + 1), len(names) == p.Size
}

// String describes the plan, without secrets.
func (p *Plan) String() string {
	parts := []string{p.Name + " at " + p.Address}
	add := func(label, value string) {
		if value != "" && value != "0" {
			parts = append(parts, label+" "+value)
		}
	}
	add("size", strconv.Itoa(p.Size))
	add("with", strings.Join(p.Nodes, ", "))
	add("possibly with", strings.Join(p.Possible, ", "))
	add("founded by", p.Founder)
	add("DNS name", p.DNS)
	if p.Consul != nil && p.Consul.ReadOnly {
		add("Consul service", p.Consul.Service+", without registration")
	} else if p.Consul != nil {
		add("Consul service", p.Consul.ID)
	}
	return strings.Join(parts, "; ")
}

// findable returns the number of nodes that a survey can find. Any others join with join_cluster.
func (p *Plan) findable() int {
	if p.isDynamic() {
		return p.Size
	}
	return min(p.Size, len(p.Nodes)+1)
}

// isDynamic reports whether a service lists the nodes.
func (p *Plan) isDynamic() bool { return p.DNS != "" || p.Consul != nil }
