//go:build interop

package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	serviceDomain      = "." + namespace + ".svc.cluster.local"
	hostnameAnnotation = "external-dns.kubernetes.io/hostname"
)

// serveDNS answers queries with the names of all load balancers, and with the internal names of a
// cluster unless that is nil.
func (w *world) serveDNS(ip string, inside *cluster) {
	conn, err := net.ListenPacket("udp", ip+":53")
	must(w.t, err)
	context.AfterFunc(w.ctx, func() { _ = conn.Close() })
	w.work.Go(func() {
		for packet := make([]byte, 1500); ; {
			size, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(packet[:size]) != nil || len(m.Questions) != 1 {
				continue
			}
			name := strings.TrimSuffix(m.Questions[0].Name.String(), ".")
			addresses := w.publicAddresses(name)
			if inside != nil {
				addresses = append(addresses, inside.internalAddresses(name)...)
			}
			_, _ = conn.WriteTo(answer(m, addresses), from)
		}
	})
}

func answer(query dnsmessage.Message, addresses []string) []byte {
	m := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	for _, address := range addresses {
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(address).As4()},
			})
		}
	}
	packet, _ := m.Pack() // the name was parsed from a packet
	return packet
}

// publicAddresses resolves a name as the records of ExternalDNS would.
func (w *world) publicAddresses(name string) (addresses []string) {
	if slices.Contains(thirdSiteNames, name) {
		return []string{thirdSite}
	}
	for _, c := range w.clusters {
		for _, s := range c.services.all() {
			if ip := c.balancers.get(s.Metadata.UID); ip != "" && s.Metadata.Annotations[hostnameAnnotation] == name {
				addresses = append(addresses, ip)
			}
		}
	}
	return addresses
}

// internalAddresses resolves the name of a Service, or of a pod behind a headless Service.
func (c *cluster) internalAddresses(name string) []string {
	name, ok := strings.CutSuffix(name, serviceDomain)
	if !ok {
		return nil
	}
	if host, headless, ok := strings.Cut(name, "."); ok {
		return c.endpoints(headless, host)
	}
	if ip := c.services.get(name).Spec.ClusterIP; ip != "" && ip != "None" {
		return []string{ip}
	}
	return c.endpoints(name, "")
}

// endpoints returns the addresses that the controller publishes for a Service: all, or those of one host name.
func (c *cluster) endpoints(serviceName, host string) (addresses []string) {
	for _, slice := range c.slices.all() {
		if slice.Metadata.Labels["kubernetes.io/service-name"] != serviceName {
			continue
		}
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready && (host == "" || host == e.Hostname) {
				addresses = append(addresses, e.Addresses...)
			}
		}
	}
	return addresses
}

// balancersSoFar gives each load balancer of the test binary its own address.
var balancersSoFar atomic.Int32

// serveServices forwards the ports of each Service, at its cluster address and at its load balancer.
func (c *cluster) serveServices() {
	listeners := map[string]net.Listener{} // by the Service's UID and the address
	c.every(func() {
		wanted := map[string]bool{}
		for _, s := range c.services.all() {
			for _, ip := range c.addressesOf(s) {
				for _, p := range s.Spec.Ports {
					address := net.JoinHostPort(ip, strconv.Itoa(p.Port))
					key := s.Metadata.UID + address
					wanted[key] = true
					if listeners[key] == nil {
						listeners[key] = c.listen(address, s.Metadata.Name, p.Port)
					}
				}
			}
		}
		for key, l := range listeners {
			if !wanted[key] && l != nil {
				_ = l.Close()
				delete(listeners, key)
			}
		}
	})
}

// addressesOf returns the addresses of a Service, and creates its load balancer if it lacks one.
func (c *cluster) addressesOf(s service) []string {
	switch {
	case s.Spec.ClusterIP == "None":
		return nil
	case s.Spec.Type != "LoadBalancer":
		return []string{s.Spec.ClusterIP}
	}
	ip := c.balancers.get(s.Metadata.UID)
	if ip == "" {
		ip = fmt.Sprint("192.0.2.", balancersSoFar.Add(1))
		status := object{"status": object{"loadBalancer": object{"ingress": []object{{"ip": ip}}}}}
		if c.call(http.MethodPatch, core+"services/"+s.Metadata.Name+"/status", status, nil) != nil {
			return nil
		}
		c.balancers.set(s.Metadata.UID, ip)
	}
	return []string{s.Spec.ClusterIP, ip}
}

// listen forwards connections to a Service's endpoints in turn. It returns nil if the address is still in use.
func (c *cluster) listen(address, serviceName string, port int) net.Listener {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil
	}
	context.AfterFunc(c.ctx, func() { _ = l.Close() })
	c.work.Go(func() {
		for turn := 0; ; turn++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			targets := c.endpoints(serviceName, "")
			if len(targets) == 0 {
				_ = conn.Close()
				continue
			}
			target := net.JoinHostPort(targets[turn%len(targets)], strconv.Itoa(port))
			c.work.Go(func() { c.forward(conn, target) })
		}
	})
	return l
}

func (c *cluster) forward(client net.Conn, target string) {
	defer client.Close()
	server, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(c.ctx, "tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	defer context.AfterFunc(c.ctx, func() { _, _ = client.Close(), server.Close() })()
	c.work.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(client, server)
}
