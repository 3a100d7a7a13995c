package deployment

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// This file compares the description's hosts with the record's.
//
// The command cannot know which files were installed, so any host that it has ever written may have the data. A host that
// leaves the sites is therefore a former host until the operator states that it is lost. All nodes get the former hosts as
// a setting, under which empty nodes begin no cluster.

// retired takes the place of a lost host in the record, so that its node id is not used again.
const retired = "retired"

// recordHosts updates the record, and notes the hosts that arrive or leave.
func (w *writer) recordHosts() error {
	if err := w.checkHosts(); err != nil {
		return err
	}
	stays := map[string]bool{} // has the sites that keep a host of the last write
	for _, s := range w.sites {
		if slices.ContainsFunc(s.hosts, w.record.lists) {
			stays[s.name] = true
		}
	}
	former := w.recordDepartures(stays)
	if len(stays) == 0 && len(former) > 0 {
		return fmt.Errorf("--site: no present host stays, so the new ones would get no data. Add them first, and remove the others "+
			"once they have it. If the others have no data, add the line lost: [%s]", strings.Join(former, ", "))
	}
	for _, s := range w.sites {
		w.recordArrivals(s, stays[s.name])
	}
	w.record.Former = former
	return nil
}

// lists reports whether the last write has listed a host.
func (r *record) lists(host string) bool {
	return r.siteOf(host) != "" && !slices.Contains(r.Former, host)
}

func (r *record) siteOf(host string) string {
	for name, hosts := range r.Hosts {
		if slices.Contains(hosts, host) {
			return name
		}
	}
	return ""
}

func (w *writer) checkHosts() error {
	for _, s := range w.sites {
		for _, host := range s.hosts {
			if slices.Contains(w.lost, host) { // the entry would stay, and excuse the host's next removal
				return fmt.Errorf("--lost: %s is also a host of site %s: remove one of the two", host, s.name)
			}
			if was := w.record.siteOf(host); was != "" && was != s.name {
				return fmt.Errorf("--site %q: %s may have the data of site %s, and cannot change its site. To reuse the address, "+
					"empty that host, and first write once with it in lost instead", s.name, host, was)
			}
		}
	}
	return nil
}

func (w *writer) recordArrivals(s site, stays bool) {
	action := Start
	if stays {
		action = Join
	}
	for _, host := range s.hosts {
		if !w.record.lists(host) {
			w.arrivals[w.targetOf(s.name, host)] = action
		}
		if w.record.siteOf(host) == "" {
			w.record.Hosts[s.name] = append(w.record.Hosts[s.name], host)
		}
	}
}

// recordDepartures returns the former hosts.
func (w *writer) recordDepartures(stays map[string]bool) (former []string) {
	for _, name := range slices.Sorted(maps.Keys(w.record.Hosts)) {
		for i, host := range w.record.Hosts[name] {
			if host == retired || slices.ContainsFunc(w.sites, func(s site) bool { return slices.Contains(s.hosts, host) }) {
				continue
			}
			if w.record.lists(host) {
				c := Change{Target: w.targetOf(name, host), Action: Stop, Names: []string{}}
				if stays[name] {
					c.Action, c.Names = Remove, []string{fmt.Sprint("node ", i+1)}
				} else if w.Kubernetes { // the site may continue under another domain
					c.Names = []string{host}
				}
				w.departures = append(w.departures, c)
			}
			if slices.Contains(w.lost, host) {
				w.record.Hosts[name][i] = retired
			} else {
				former = append(former, host)
			}
		}
	}
	return former
}

// targetOf returns the directory with a host's settings.
func (w *writer) targetOf(site, host string) string {
	if w.Kubernetes {
		return site
	}
	return filepath.Join("hosts", host)
}
