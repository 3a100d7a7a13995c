package sitemap

import (
	"slices"

	"github.com/understudy-mq/understudy/link/wire"
)

// crowdGap is the least difference in connections that is worth a move.
const crowdGap = 20

// Relief takes the number of this node's connections, and whether it is fit for more. It returns the addresses of an idle
// member for each connection that should leave, up to limit.
func (s *Service) Relief(open int, fit bool, limit int) []wire.ClientAddresses {
	if !fit {
		s.clients.Store(nil)
		return nil
	}
	s.clients.Store(&open)
	return relief(open, s.lastReports(), limit)
}

// relief takes the reports of all members, including this node. A node is crowded if it has twice the connections of
// another. Only a quarter of its surplus leaves at a time, because other crowded nodes choose the same members, and the
// reports show a move only after the next one.
func relief(own int, reports []report, limit int) (targets []wire.ClientAddresses) {
	reports = slices.DeleteFunc(reports, func(r report) bool { return r.Clients == nil })
	counts, total := make([]int, len(reports)), 0
	for i, r := range reports {
		counts[i] = *r.Clients
		total += counts[i]
	}
	if len(counts) < 2 || own < 2*slices.Min(counts) || own < slices.Min(counts)+crowdGap {
		return nil
	}
	// Each member gets its share of the moves. If the idlest got all, none would succeed while the sidecars cannot reach it.
	mean, moves := total/len(counts), make([]int, len(counts))
	for range min((own-mean)/4, limit) {
		next := 0
		for i := range counts {
			if (mean-counts[i])*(moves[next]+1) > (mean-counts[next])*(moves[i]+1) {
				next = i
			}
		}
		moves[next]++
		targets = append(targets, reports[next].Own)
	}
	return targets
}
