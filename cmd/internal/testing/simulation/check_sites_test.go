package simulation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// tenure is a series of publishes that one site has confirmed, with the times of their sending.
type tenure struct {
	site        *Site
	first, last checker.Time
}

// checkTenures fails the run if two sites have confirmed at the same time: in the order of sending,
// the confirming site may change only once for each promotion. It also excuses the acknowledgements
// that a failover may have lost.
func (t *Traffic) checkTenures() {
	tenures := t.tenures()
	if len(tenures) < 2 {
		return
	}
	_, link, err := t.world.FindPrimary()
	t.world.Must("count the promotions", err)
	if changes := uint64(len(tenures) - 1); changes > link.Generation {
		t.world.Errorf("/%s: the confirming site has changed %d times in %d promotions", t.vhost.Name, changes, link.Generation)
	}
	for i, next := range tenures[1:] {
		t.forgetLastAcks(tenures[i], next.last)
	}
}

func (t *Traffic) tenures() (tenures []tenure) {
	var confirmed []checker.Attempt
	for _, p := range t.History.Producers {
		confirmed = append(confirmed, p.Attempts...)
	}
	confirmed = slices.DeleteFunc(confirmed, func(a checker.Attempt) bool { return a.Outcome != checker.Confirmed })
	slices.SortFunc(confirmed, func(a, b checker.Attempt) int { return cmp.Compare(a.At, b.At) })
	for _, a := range confirmed {
		if site := t.siteOf(a.Node); len(tenures) == 0 || tenures[len(tenures)-1].site != site {
			tenures = append(tenures, tenure{site: site, first: a.At})
		}
		tenures[len(tenures)-1].last = a.At
	}
	return tenures
}

// siteOf returns the site of one of the load's URLs.
func (t *Traffic) siteOf(url int) *Site {
	first := t.world.Sites[0]
	if strings.Contains(t.URLs[url], "@"+first.Name) {
		return first
	}
	return first.Other()
}

// forgetLastAcks marks a site's last acknowledgements before a time as not committed, because they
// do not wait for the standby. Only a later confirm in the same log proves that one has arrived.
func (t *Traffic) forgetLastAcks(ended tenure, before checker.Time) {
	replicated := ended.last
	if t.forwarded || t.vhost.Fragments > 0 {
		replicated = ended.first
	}
	for _, c := range t.History.Consumers {
		for i := range c.Deliveries {
			if d := &c.Deliveries[i]; !c.Drain && t.siteOf(d.Node) == ended.site && d.Committed > replicated && d.At < before {
				d.Committed = 0
			}
		}
	}
}
