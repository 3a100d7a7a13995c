package rejoin

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// searchInterval is how often a site asks the others whether its primary was replaced.
	searchInterval = time.Second
	// rareSearchInterval replaces it in a pair's standby, which may have missed the arrival of a third site.
	rareSearchInterval = 15 * time.Second
)

// search describes the cluster that looks for a new primary.
type search struct {
	cluster    string
	formers    []string
	deployment string
	primary    string           // whose log the cluster has
	generation entry.Generation // of that primary
}

// accepts reports whether the cluster may give up its data to follow the sender of a report. Any other primary, such as a
// restored or revived one, may lack confirmed messages that no promotion has given up.
func (q *search) accepts(r *siteReport) bool {
	_, descends := r.List.Promotion(q.primary, q.generation)
	newer := r.List.Deployment == q.deployment && r.List.Generation.Over(q.generation)
	return r.Serves && descends && newer && r.List.Primary != q.cluster && !r.List.Replaced(q.cluster, q.formers)
}

// findPrimary asks the nodes at the addresses, and then those that they list, for the primary that has replaced
// q.primary. It returns that cluster's report and link addresses, or nil.
func (s *Service) findPrimary(ctx context.Context, q search, addresses []string) (found *siteReport, sources []string) {
	for range 2 {
		var further []string
		for i, r := range s.askSites(ctx, addresses) {
			if r.List.Deployment == q.deployment && r.List.Generation.Over(q.generation) {
				further = union(further, r.List.Site(r.List.Primary).Links)
			}
			if q.accepts(&r) && (found == nil || r.List.Generation.Over(found.List.Generation)) {
				found = &r
				sources = union(r.List.Site(r.List.Primary).Links, addresses[i:i+1])
			}
		}
		addresses = slices.DeleteFunc(further, func(a string) bool { return slices.Contains(addresses, a) })
	}
	return found, sources
}

// askSites returns a report for each address, which is zero if the node does not answer.
func (s *Service) askSites(ctx context.Context, addresses []string) []siteReport {
	ctx, cancel := context.WithTimeout(ctx, callTimeout/2)
	defer cancel()
	reports := make([]siteReport, len(addresses))
	task.Each(s.log, panics.Link, addresses, func(i int, address string) {
		if err := s.post(ctx, address, sitesRoute, announcement{}, &reports[i]); err != nil {
			s.log.Debug("cannot ask another site for its role", "address", address, "error", err)
		}
	})
	return reports
}

// FindHolder asks the nodes of another site, for a node that has not started. It returns the address of one that has a
// deployment's data, or "". A standby that has never had a primary has none.
func FindHolder(ctx context.Context, o Options) (address string, err error) {
	s, err := newCaller(o)
	if err != nil {
		return "", err
	}
	defer s.closeCallers()
	for i, r := range s.askSites(ctx, o.Primary.Addresses) {
		if r.Serves || r.Former != "" || r.List.Primary != "" {
			return o.Primary.Addresses[i], nil
		}
	}
	return "", ctx.Err()
}

// aim makes an offer name the primary that findPrimary has found.
func (o *offer) aim(found *siteReport, sources []string) {
	o.Unasked = true
	o.Primary = found.List.Primary
	o.Generation = found.List.Generation
	o.Sources = sources
	o.Deployment = found.List.Deployment
	o.Others = union(found.List.LinksBesides(o.Former), sources)
}
