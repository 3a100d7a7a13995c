package sitemap

import (
	"maps"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// A sidecar keeps 64 addresses, and those of one large cluster must not displace the other site's.
	addressesPerSite = 32
	addressBytes     = 262 // a DNS name and a port
	keptSites        = 4
	// siteLasts is how long the addresses of a silent site are announced.
	siteLasts = time.Hour
)

var _ wire.AddressBook = (*Service)(nil)

// site is another cluster.
type site struct {
	name      string
	addresses wire.ClientAddresses
	heardAt   time.Time
}

// Hosts returns the addresses of this cluster and of the other sites, for clients with or without TLS.
func (s *Service) Hosts(secure bool) []string {
	s.noteUse()
	return appendNew(listFor(s.Own(), secure), listFor(s.reported(), secure), 2*addressesPerSite)
}

// Others returns the addresses of the other sites, sorted.
func (s *Service) Others(secure bool) []string {
	own := listFor(s.Own(), secure)
	others := slices.DeleteFunc(listFor(s.reported(), secure), func(address string) bool { return slices.Contains(own, address) })
	slices.Sort(others)
	return others
}

// reported returns the addresses of which the members have heard.
func (s *Service) reported() wire.ClientAddresses {
	lists := []wire.ClientAddresses{s.heard()}
	for _, r := range s.lastReports() {
		lists = append(lists, r.Heard)
	}
	return union(append(lists, s.o.Referrals())...)
}

func listFor(addresses wire.ClientAddresses, secure bool) []string {
	if secure {
		return addresses.Secure
	}
	return addresses.Plain
}

// Own implements wire.AddressBook. It reads no state machine, which could delay a heartbeat.
func (s *Service) Own() wire.ClientAddresses {
	lists := []wire.ClientAddresses{s.o.Node()}
	for _, r := range s.lastReports() {
		lists = append(lists, r.Own)
	}
	return union(lists...)
}

// Heard implements wire.AddressBook.
func (s *Service) Heard(cluster string, addresses wire.ClientAddresses) {
	heard := site{cluster, union(addresses), time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sites = append(slices.DeleteFunc(s.sites, func(x site) bool { return x.name == cluster }), heard)
	s.sites = slices.Delete(s.sites, 0, max(0, len(s.sites)-keptSites))
}

// heard returns the addresses that other sites have sent to this node.
func (s *Service) heard() wire.ClientAddresses {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lists []wire.ClientAddresses
	for _, x := range slices.Backward(s.sites) {
		if time.Since(x.heardAt) < siteLasts {
			lists = append(lists, x.addresses)
		}
	}
	return union(lists...)
}

// keepAddresses records new reports. A member that does not answer keeps its last one.
func (s *Service) keepAddresses(members []uint64, reports map[uint64]report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.reports {
		r.Clients = nil // a member that does not answer must get no connections
		s.reports[id] = r
	}
	maps.Copy(s.reports, reports)
	maps.DeleteFunc(s.reports, func(id uint64, _ report) bool { return !slices.Contains(members, id) })
}

func (s *Service) lastReports() (list []report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.reports)) {
		list = append(list, s.reports[id])
	}
	return list
}

// union returns the first addresses of the lists, sorted and without duplicates.
func union(lists ...wire.ClientAddresses) (all wire.ClientAddresses) {
	for _, x := range lists {
		all.Plain = appendNew(all.Plain, x.Plain, addressesPerSite)
		all.Secure = appendNew(all.Secure, x.Secure, addressesPerSite)
	}
	slices.Sort(all.Plain)
	slices.Sort(all.Secure)
	return all
}

// appendNew appends the valid addresses that a list lacks, until it has limit elements.
func appendNew(list, addresses []string, limit int) []string {
	for _, address := range addresses {
		_, _, err := net.SplitHostPort(address)
		if err == nil && len(list) < limit && len(address) <= addressBytes && !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	return list
}
