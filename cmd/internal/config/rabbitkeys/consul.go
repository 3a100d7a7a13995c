package rabbitkeys

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
)

const consulKeys = "cluster_formation.consul."

// consul returns the service under which the node with a name registers.
func (t *translator) consul(name string) *discovery.Consul {
	text := func(key, otherwise string) string { return cmp.Or(t.get(consulKeys+key).Value, otherwise) }
	c := &discovery.Consul{
		URL:             text("scheme", "http") + "://" + net.JoinHostPort(text("host", "localhost"), text("port", "8500")),
		Token:           text("acl_token", ""),
		CA:              text("ssl_options.cacertfile", ""),
		Service:         text("svc", "rabbitmq"),
		Address:         t.consulAddress(name),
		Port:            t.consulNumber("svc_port", 5672),
		Meta:            map[string]string{},
		TTL:             time.Duration(t.consulNumber("svc_ttl", 30)) * time.Second,
		DeregisterAfter: time.Duration(t.consulNumber("deregister_after", 0)) * time.Second,
	}
	c.ID = text("svc_id", c.Service+":"+cmp.Or(c.Address, discovery.Host(name)))
	if e := t.get("cluster_formation.registration.enabled"); isSet(e) {
		c.ReadOnly = !t.isOn(e)
	}
	if cluster := text("cluster_name", "default"); cluster != "default" {
		c.Cluster = cluster
	}
	for _, e := range t.entries.Below(consulKeys + "svc_tags.") {
		c.Tags = append(c.Tags, t.get(e.Key).Value)
	}
	for _, e := range t.entries.Below(consulKeys + "svc_meta.") {
		c.Meta[strings.TrimPrefix(e.Key, consulKeys+"svc_meta.")] = t.get(e.Key).Value
	}
	if e := t.get(consulKeys + "ssl_options.certfile"); isSet(e) {
		t.report(problem, e, "no client certificate is sent to Consul: use a local agent with an ACL token")
	}
	return c
}

func (t *translator) consulNumber(key string, otherwise int) int {
	e := t.get(consulKeys + key)
	n, err := strconv.ParseUint(e.Value, 10, 31)
	if isSet(e) && err != nil {
		t.invalid(e, "a whole number")
	}
	return cmp.Or(int(n), otherwise)
}

// consulAddress returns the address that Consul gives to clients, or "" for that of its agent.
func (t *translator) consulAddress(name string) string {
	switch nic := t.get(consulKeys + "svc_addr_nic"); {
	case isSet(nic):
		ip := interfaceAddress(nic.Value)
		if ip == "" && t.Data != "" {
			t.invalid(nic, "a network interface with an IPv4 address")
		}
		return ip
	case !t.isOn(t.get(consulKeys + "svc_addr_auto")):
		return t.get(consulKeys + "svc_addr").Value
	case t.isOn(t.get(consulKeys + "svc_addr_use_nodename")):
		return discovery.Host(name)
	}
	return t.Hostname
}

// interfaceAddress returns the first IPv4 address of a network interface, or "".
func interfaceAddress(name string) string {
	nic, err := net.InterfaceByName(name)
	if err != nil {
		return ""
	}
	addresses, _ := nic.Addrs() // the caller reports a missing address
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.To4() != nil {
			return network.IP.String()
		}
	}
	return ""
}
